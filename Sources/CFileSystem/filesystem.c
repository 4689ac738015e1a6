// filesystem.c: the system calls behind filesystem.h.
// Belongs here: only the system calls.
#define _GNU_SOURCE
#include "filesystem.h"

#include <fcntl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

int file_allocate(int descriptor, long long bytes) {
  return fallocate(descriptor, 0, 0, bytes);
}

long file_read_cached(int descriptor, void *buffer, unsigned long bytes, long long offset) {
  struct iovec part = {buffer, bytes};
  return preadv2(descriptor, &part, 1, offset, RWF_NOWAIT);
}

int file_write_back(int descriptor, int waits) {
  if (waits) return sync_file_range(descriptor, 0, 0, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
  // On Linux these two calls equal one with WAIT_BEFORE, which gVisor refuses with ENOSYS.
  if (sync_file_range(descriptor, 0, 0, SYNC_FILE_RANGE_WAIT_AFTER) != 0) return -1;
  return sync_file_range(descriptor, 0, 0, SYNC_FILE_RANGE_WRITE);
}

int file_exchange(const char *one, const char *other) {
  const unsigned exchange = 1 << 1;  // RENAME_EXCHANGE
  return (int)syscall(SYS_renameat2, AT_FDCWD, one, AT_FDCWD, other, exchange);
}
