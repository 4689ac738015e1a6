// filesystem.c: the system calls behind filesystem.h.
// Belongs here: only the system calls.
#define _GNU_SOURCE
#include "filesystem.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

int file_is_in_memory(int descriptor) {
  struct statfs status;
  if (fstatfs(descriptor, &status) != 0) return 0;
  return status.f_type == TMPFS_MAGIC || status.f_type == RAMFS_MAGIC;
}

int file_allocate(int descriptor, long long bytes) {
  return fallocate(descriptor, 0, 0, bytes);
}

long file_read_cached(int descriptor, void *buffer, unsigned long bytes, long long offset) {
  struct iovec part = {buffer, bytes};
  return preadv2(descriptor, &part, 1, offset, RWF_NOWAIT);
}

int file_write_back(int descriptor) {
  return sync_file_range(descriptor, 0, 0, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
}

int file_exchange(const char *one, const char *other) {
  const unsigned exchange = 1 << 1;  // RENAME_EXCHANGE
  return (int)syscall(SYS_renameat2, AT_FDCWD, one, AT_FDCWD, other, exchange);
}
