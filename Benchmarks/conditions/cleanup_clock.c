// cleanup_clock.c: with LD_PRELOAD, moves a process's clocks ahead by the seconds in the file CLOCK_SHIFT_FILE.
// Belongs here: the clocks, and the deadlines that the kernel gets. Never here: when they move (cleanup.py).
//
// The file has one 64-bit number, which may grow while the process runs. A timer that is already set does not expire
// earlier for that, so wake the process with a request.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <err.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/timerfd.h>

#define REAL(name) ((typeof(name) *)({ static void *found; found ?: (found = dlsym(RTLD_NEXT, #name)); }))

static const volatile int64_t no_shift, *shift = &no_shift;

__attribute__((constructor)) static void map_shift(void) {
  shift = mmap(NULL, sizeof *shift, PROT_READ, MAP_SHARED, open(getenv("CLOCK_SHIFT_FILE"), O_RDONLY | O_CLOEXEC), 0);
  if (shift == MAP_FAILED) err(1, "CLOCK_SHIFT_FILE");
}

// A deadline on the kernel's clock. Zero, which disarms a timer, stays zero.
static struct timespec unshifted(struct timespec time) {
  int64_t seconds = time.tv_sec - *shift;
  if (time.tv_sec) time.tv_sec = seconds > 0 ? seconds : 1;
  return time;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  int result = REAL(clock_gettime)(clock, time);
  if (clock == CLOCK_REALTIME || clock == CLOCK_MONOTONIC || clock == CLOCK_BOOTTIME) time->tv_sec += *shift;
  return result;
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
  struct timespec real = unshifted(*deadline);
  return REAL(pthread_cond_timedwait)(condition, mutex, &real);
}

int timerfd_settime(int timer, int flags, const struct itimerspec *value, struct itimerspec *old) {
  struct itimerspec real = *value;
  if (flags & TFD_TIMER_ABSTIME) real.it_value = unshifted(real.it_value);
  return REAL(timerfd_settime)(timer, flags, &real, old);
}
