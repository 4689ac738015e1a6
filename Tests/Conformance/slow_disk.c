/* slow_disk.c: loaded before the C library, makes each sync of a file last as long as a file says, or fail.
   Belongs here: that alone. Never here: what a server should do about it (test_cluster_disks.py).
   SLOW_DISK names the file; it holds milliseconds, or -1 for an I/O error. Without the file the disk is as it is. */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int delay(void) {
    const char *path = getenv("SLOW_DISK");
    FILE *file = path ? fopen(path, "r") : NULL;
    int milliseconds = 0;
    if (file) {
        if (fscanf(file, "%d", &milliseconds) != 1) milliseconds = 0;
        fclose(file);
    }
    if (milliseconds < 0) {
        errno = EIO;
        return -1;
    }
    if (milliseconds) usleep(milliseconds * 1000);
    return 0;
}

int fdatasync(int descriptor) {
    return delay() ? -1 : (int)syscall(SYS_fdatasync, descriptor);
}

int sync_file_range(int descriptor, off_t offset, off_t count, unsigned flags) {
    return delay() ? -1 : (int)syscall(SYS_sync_file_range, descriptor, offset, count, flags);
}
