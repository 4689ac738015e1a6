// serial_cores.c: with LD_PRELOAD, a member sees eight processors, whichever release it is.
// Belongs here: the sources of Processors.swift and of NIO's System.coreCount. Never here: cgroup quotas.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <malloc.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { CORES = 8 };

// glibc allows eight arenas for each processor.
__attribute__((constructor)) static void set_arenas(void) { mallopt(M_ARENA_MAX, 8 * CORES); }

long sysconf(int name) {
  typeof(sysconf) *next = dlsym(RTLD_NEXT, "sysconf");
  return name == _SC_NPROCESSORS_ONLN ? CORES : next(name);
}

int open(const char *path, int flags, int mode) {
  typeof(open) *next = dlsym(RTLD_NEXT, "open");
  const char *text = strstr(path, "/cpuset.cpus")          ? "0-7\n"
                     : !strcmp(path, "/proc/self/status") ? "Cpus_allowed:\tff\n"
                                                          : NULL;
  if (!text) return next(path, flags, mode);
  int file = memfd_create("cores", MFD_CLOEXEC);
  return pwrite(file, text, strlen(text), 0) < 0 ? -1 : file;
}
