// timer.c: the system calls behind timer.h.
// Belongs here: only the system calls.
#include "timer.h"

#include <sys/timerfd.h>
#include <time.h>

int timer_open(void) {
  return timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
}

int timer_set(int descriptor, long long nanoseconds) {
  struct itimerspec moment = {
      .it_value = {.tv_sec = nanoseconds / 1000000000, .tv_nsec = nanoseconds % 1000000000}};
  return timerfd_settime(descriptor, TFD_TIMER_ABSTIME, &moment, 0);
}
