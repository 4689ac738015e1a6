/* slow_disk.c: loaded before the C library, makes each sync of a file last as long as a file says, or fail.
   Belongs here: that alone. Never here: what a server should do about it (test_cluster_disks.py).
   SLOW_DISK names the file; it holds milliseconds, or -1 for an I/O error. Without the file the disk is as it is.
   With DENY_WRITE_BACK, sync_file_range fails with EPERM: for open files if it is "file", otherwise always.
   With GVISOR, it refuses the flags that gVisor does not implement.
   With NO_FALLOCATE, a member fills its log segments in tmpfs as it does on a disk. */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { WAIT_BEFORE = 1, WAIT_AFTER = 4 };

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

int fallocate(int descriptor, int mode, off_t offset, off_t count) {
    if (!getenv("NO_FALLOCATE")) return (int)syscall(SYS_fallocate, descriptor, mode, offset, count);
    errno = EOPNOTSUPP;
    return -1;
}

int sync_file_range(int descriptor, off_t offset, off_t count, unsigned flags) {
    const char *denied = getenv("DENY_WRITE_BACK");
    if (denied && (descriptor >= 0 || strcmp(denied, "file") != 0)) {
        errno = EPERM;
        return -1;
    }
    if (descriptor >= 0 && getenv("GVISOR") && (flags & WAIT_BEFORE) && !(flags & WAIT_AFTER)) {
        errno = ENOSYS;
        return -1;
    }
    const int waits = descriptor >= 0 && (flags & (WAIT_BEFORE | WAIT_AFTER));
    return waits && delay() ? -1 : (int)syscall(SYS_sync_file_range, descriptor, offset, count, flags);
}
