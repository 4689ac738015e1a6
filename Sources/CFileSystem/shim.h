// shim.h: statfs(2), fallocate(2) and renameat2(2) as functions that Swift can call.
// Belongs here: the calls alone. Never here: when they are made (PosixDisk.swift).
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/syscall.h>
#include <sys/vfs.h>

extern long syscall(long number, ...);

/// Whether an open file is kept in memory, and goes with the machine.
static inline int file_is_in_memory(int descriptor) {
  struct statfs status;
  if (fstatfs(descriptor, &status) != 0) return 0;
  return status.f_type == TMPFS_MAGIC || status.f_type == RAMFS_MAGIC;
}

/// Gives a file room for its first bytes, which read as zeroes; -1 with errno.
static inline int file_allocate(int descriptor, long long bytes) {
  return fallocate(descriptor, 0, 0, bytes);
}

/// Swaps two names in one step; -1 with errno.
static inline int file_exchange(const char *one, const char *other) {
  const unsigned exchange = 1 << 1;  // RENAME_EXCHANGE
  return (int)syscall(SYS_renameat2, AT_FDCWD, one, AT_FDCWD, other, exchange);
}
