/* clock_ahead.c: loaded before the C library, puts the wall clock of a process ten minutes ahead.
   Belongs here: that alone. Never here: what others should make of it (test_status_hosts.py). */

#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = (int)syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec += 600;
    return result;
}
