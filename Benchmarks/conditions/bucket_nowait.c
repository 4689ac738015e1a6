// bucket_nowait.c: with LD_PRELOAD, keeps a member from waiting while it writes the archive that bucket.py restores.
// Belongs here: short sleeps, and no syncs. Never here: moving the clocks (cleanup_clock.c, which is loaded after it).
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>

// A spurious wakeup after a millisecond makes a sleeping thread notice that the clocks have moved.
int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
  typeof(pthread_cond_timedwait) *next = dlsym(RTLD_NEXT, "pthread_cond_timedwait");
  struct timespec soon;
  clock_gettime(CLOCK_MONOTONIC, &soon);
  long nanoseconds = soon.tv_nsec + 1000000;
  soon = (struct timespec){soon.tv_sec + nanoseconds / 1000000000, nanoseconds % 1000000000};
  if (deadline->tv_sec < soon.tv_sec) return next(condition, mutex, deadline);
  next(condition, mutex, &soon);
  return 0;
}

int fsync(int descriptor) { return 0; }
int fdatasync(int descriptor) { return 0; }
