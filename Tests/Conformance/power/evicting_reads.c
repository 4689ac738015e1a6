/* evicting_reads.c: loaded before the C library, evicts a file from the page cache when it is read far from its start.
   Belongs here: that alone. Never here: what a member should do about it (scenarios/errors.py).
   Recovery reads this far only after the frames of a short log, while it searches up to the log's bound. */

#define _GNU_SOURCE
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

static const off_t far_offset = 12 << 20;

ssize_t pread(int descriptor, void *buffer, size_t count, off_t offset) {
    if (offset >= far_offset) posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED);
    return syscall(SYS_pread64, descriptor, buffer, count, offset);
}

ssize_t pread64(int descriptor, void *buffer, size_t count, off64_t offset) {
    return pread(descriptor, buffer, count, offset);
}
