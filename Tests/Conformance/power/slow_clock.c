/* slow_clock.c: loaded before the C library, makes the monotonic clock run FACTOR times slower.
   Belongs here: that alone. Never here: why a member needs it (scenarios/members.py).
   The kernel's clock is unchanged, so each deadline is scaled back before the kernel gets it. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <stdint.h>
#include <sys/timerfd.h>
#include <time.h>

enum { FACTOR = 25, NANOSECONDS = 1000000000 };
/* A condition variable does not say which clock it uses, but no machine has been up for this long. */
static const time_t wall_clock_seconds_min = 1000000000;

static int (*real_clock_gettime)(clockid_t, struct timespec *);
static int (*real_timerfd_settime)(int, int, const struct itimerspec *, struct itimerspec *);
static int (*real_cond_timedwait)(pthread_cond_t *, pthread_mutex_t *, const struct timespec *);

__attribute__((constructor)) static void find_functions(void) {
    real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    real_timerfd_settime = dlsym(RTLD_NEXT, "timerfd_settime");
    real_cond_timedwait = dlsym(RTLD_NEXT, "pthread_cond_timedwait");
}

static int64_t to_nanoseconds(struct timespec time) {
    return (int64_t)time.tv_sec * NANOSECONDS + time.tv_nsec;
}

static struct timespec from_nanoseconds(int64_t count) {
    return (struct timespec){.tv_sec = count / NANOSECONDS, .tv_nsec = count % NANOSECONDS};
}

static struct timespec for_kernel(struct timespec time) {
    if (time.tv_sec >= wall_clock_seconds_min / FACTOR) return time;
    return from_nanoseconds(to_nanoseconds(time) * FACTOR);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (!real_clock_gettime) find_functions(); /* Another library's constructor may run first. */
    int result = real_clock_gettime(clock, time);
    if (result == 0 && clock == CLOCK_MONOTONIC) *time = from_nanoseconds(to_nanoseconds(*time) / FACTOR);
    return result;
}

int timerfd_settime(int timer, int flags, const struct itimerspec *value, struct itimerspec *old) {
    struct itimerspec scaled = {.it_interval = for_kernel(value->it_interval), .it_value = for_kernel(value->it_value)};
    return real_timerfd_settime(timer, flags, &scaled, old);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
    struct timespec scaled = for_kernel(*deadline);
    return real_cond_timedwait(condition, mutex, &scaled);
}
