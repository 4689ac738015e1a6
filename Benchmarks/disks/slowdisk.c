// slowdisk.c: makes a disk image behave like a slow disk, for use behind a loop device.
// Belongs here: the delays. Never here: the numbers of particular disks, or file systems (models.py).
//
//   cc -O2 -o slowdisk slowdisk.c $(pkg-config --cflags --libs fuse3)
//   ./slowdisk IMAGE REQUEST_US FLUSH_US MB_PER_S [READ_US COUNTERS]
//
// Mounts itself over IMAGE with FUSE, and exits when that is unmounted and closed. It serves one request at a
// time. A write takes REQUEST_US plus its bytes at MB_PER_S, and a flush takes FLUSH_US.
// Reads are delayed only with READ_US: each takes that long plus its bytes at MB_PER_S. The file COUNTERS then has two
// 64-bit numbers in the host's byte order: the read requests so far, and their bytes.
// A flush does not reach the real disk, so that its latency does not add to the model's.
#define FUSE_USE_VERSION 31
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <fuse.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

static pthread_mutex_t busy = PTHREAD_MUTEX_INITIALIZER;
static int image;
static long request_us, flush_us, megabytes_per_second, read_us;
static struct { _Atomic int64_t requests, bytes; } *reads;

static int result(long value) { return value < 0 ? -errno : (int)value; }

static void occupy(long microseconds) {
  prctl(PR_SET_TIMERSLACK, 1);  // by default, a sleep may last 50 us longer
  pthread_mutex_lock(&busy);
  usleep(microseconds);
  pthread_mutex_unlock(&busy);
}

static void *on_init(struct fuse_conn_info *connection, struct fuse_config *config) {
  config->direct_io = 1;  // the page cache would hide the delays
  return NULL;
}

static int on_getattr(const char *path, struct stat *status, struct fuse_file_info *file) {
  return result(fstat(image, status));
}

static int on_fallocate(const char *path, int mode, off_t offset, off_t size, struct fuse_file_info *file) {
  return result(fallocate(image, mode, offset, size));
}

static int on_read(const char *path, char *bytes, size_t size, off_t offset, struct fuse_file_info *file) {
  if (reads) {
    occupy(read_us + (long)size / megabytes_per_second);
    reads->requests++, reads->bytes += size;
  }
  return result(pread(image, bytes, size, offset));
}

static int on_write(const char *path, const char *bytes, size_t size, off_t offset, struct fuse_file_info *file) {
  occupy(request_us + (long)size / megabytes_per_second);
  return result(pwrite(image, bytes, size, offset));
}

static int on_fsync(const char *path, int data_only, struct fuse_file_info *file) {
  occupy(flush_us);
  return 0;
}

int main(int count, char **words) {
  if (count != 5 && count != 7) errx(2, "usage: slowdisk IMAGE REQUEST_US FLUSH_US MB_PER_S [READ_US COUNTERS]");
  request_us = atol(words[2]), flush_us = atol(words[3]), megabytes_per_second = atol(words[4]);
  if (request_us < 0 || flush_us < 0 || megabytes_per_second < 1) errx(2, "a delay is negative, or MB_PER_S below 1");
  if ((image = open(words[1], O_RDWR)) < 0) err(1, "%s", words[1]);
  if (count == 7) {
    if ((read_us = atol(words[5])) < 0) errx(2, "READ_US is negative");
    int counters = open(words[6], O_RDWR | O_CREAT | O_TRUNC, 0644);
    if (counters < 0 || ftruncate(counters, sizeof *reads)) err(1, "%s", words[6]);
    reads = mmap(NULL, sizeof *reads, PROT_READ | PROT_WRITE, MAP_SHARED, counters, 0);
    if (reads == MAP_FAILED) err(1, "%s", words[6]);
  }
  struct fuse_operations operations = {.init = on_init, .getattr = on_getattr, .fallocate = on_fallocate,
                                       .read = on_read, .write = on_write, .fsync = on_fsync};
  char *arguments[] = {words[0], words[1], NULL};
  return fuse_main(2, arguments, &operations, NULL);
}
