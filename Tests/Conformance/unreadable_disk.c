/* unreadable_disk.c: loaded before the C library, makes reads of the database file fail with EIO.
   Belongs here: that alone. Never here: what a server should do about it (test_read_errors.py).
   UNREADABLE names a file. While it holds -1, every read of a file named db fails. While it holds an offset, the reads
   of that byte fail, until a write replaces it, as on a disk that remaps a bad sector.
   If HANGS names a FIFO, all reads from that offset on wait instead, until it is opened for writing. */

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum fault { NONE, WHOLE_FILE, SECTOR };

static enum fault fault_at(int descriptor, off_t offset, size_t count) {
    char link[64], path[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    ssize_t length = readlink(link, path, sizeof path);
    if (length < 3 || memcmp(path + length - 3, "/db", 3) != 0) return NONE;
    FILE *file = fopen(getenv("UNREADABLE"), "r");
    if (!file) return NONE;
    long bad;
    int is_set = fscanf(file, "%ld", &bad) == 1;
    fclose(file);
    if (!is_set) return NONE;
    if (bad < 0 || (getenv("HANGS") && offset >= bad)) return WHOLE_FILE;
    return offset <= bad && bad < offset + (off_t)count ? SECTOR : NONE;
}

ssize_t pread(int descriptor, void *buffer, size_t count, off_t offset) {
    if (getenv("HANGS") && fault_at(descriptor, offset, count) != NONE) close(open(getenv("HANGS"), O_RDONLY));
    if (fault_at(descriptor, offset, count) == NONE) return syscall(SYS_pread64, descriptor, buffer, count, offset);
    errno = EIO;
    return -1;
}

/* What cannot be read is not cached, so the server goes on to pread. */
ssize_t preadv2(int descriptor, const struct iovec *parts, int count, off_t offset, int flags) {
    if (fault_at(descriptor, offset, parts->iov_len) == NONE) return preadv(descriptor, parts, count, offset);
    errno = EAGAIN;
    return -1;
}

ssize_t pwrite(int descriptor, const void *buffer, size_t count, off_t offset) {
    if (fault_at(descriptor, offset, count) == SECTOR) unlink(getenv("UNREADABLE"));
    return syscall(SYS_pwrite64, descriptor, buffer, count, offset);
}
