// intercept.c: runs a program whose disk or wall clock can be made faulty: intercept disk|clock CONTROL PROGRAM...
// Belongs here: the system calls. Never here: when a fault begins (faults.py, which maps the file CONTROL too).
// It uses seccomp_unotify(2) of Linux 5.19, because Go does not call libc, which LD_PRELOAD would replace.
// The program keeps this process's ID, and a child decides about its calls.
#define _GNU_SOURCE
#include <elf.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#ifndef SYS_time
#define SYS_time -1  // arm64 has no such call.
#endif

static struct {
    _Atomic int64_t affected_calls, sync_milliseconds, is_hung, is_read_only, clock_seconds, is_sync_stalled;
} *control;
static int listener;

#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define NOTIFY BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF)
#define CALL(name) BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_##name, 0, 1), NOTIFY
#define LAST_CALL_IF(name, index, test, value) \
    BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_##name, 0, 3), LOAD(args[index]), BPF_JUMP(BPF_JMP | test, value, 0, 1), NOTIFY, \
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)
#define PROGRAM(filter) (struct sock_fprog){sizeof filter / sizeof *filter, filter}

// write(2) is left out, because sockets use it too. The sync that follows it is affected.
static struct sock_filter disk_calls[] = {
    LOAD(nr), CALL(fsync), CALL(fdatasync), CALL(sync_file_range), CALL(pwrite64), CALL(pwritev), CALL(fallocate),
    CALL(ftruncate), LAST_CALL_IF(openat, 2, BPF_JSET, O_WRONLY | O_RDWR)};
static struct sock_filter clock_calls[] = {LOAD(nr), CALL(time), LAST_CALL_IF(clock_gettime, 0, BPF_JEQ, CLOCK_REALTIME)};

static void respond(struct seccomp_notif *call, long result, int flags) {
    struct seccomp_notif_resp response = {.id = call->id, .flags = flags};
    if (result < 0) response.error = result;
    else response.val = result;
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response) && errno != ENOENT) err(1, "respond");
    free(call);
}

static int is_sync(struct seccomp_notif *call) {
    return call->data.nr == SYS_fsync || call->data.nr == SYS_fdatasync;
}

static int is_blocked(struct seccomp_notif *call) {
    return control->is_hung || (is_sync(call) && control->is_sync_stalled);
}

static void *delay(void *call) {
    usleep(control->sync_milliseconds * 1000);
    while (is_blocked(call)) usleep(50000);
    respond(call, 0, SECCOMP_USER_NOTIF_FLAG_CONTINUE);
    return NULL;
}

static void decide(struct seccomp_notif *call) {
    if (control->clock_seconds) {
        struct timespec now;
        clock_gettime(CLOCK_TAI, &now);  // The filter applies to this process too, but not to this clock.
        now.tv_sec += control->clock_seconds;
        int is_time = call->data.nr == SYS_time;
        size_t size = is_time ? sizeof now.tv_sec : sizeof now;
        struct iovec from = {&now, size}, to = {(void *)call->data.args[is_time ? 0 : 1], size};
        if (to.iov_base && process_vm_writev(call->pid, &from, 1, &to, 1, 0) < 0 && errno != ESRCH) err(1, "write");
        respond(call, is_time ? now.tv_sec : 0, 0);
    } else if (control->is_read_only) {
        respond(call, -EROFS, 0);
    } else if (is_blocked(call) || (is_sync(call) && control->sync_milliseconds)) {
        pthread_t thread;
        if (pthread_create(&thread, NULL, delay, call) || pthread_detach(thread)) errx(1, "no thread");
    } else {
        respond(call, 0, SECCOMP_USER_NOTIF_FLAG_CONTINUE);
        return;
    }
    control->affected_calls++;
}

// Removes the vDSO from the auxiliary vector of a program that starts, which then reads clocks by system calls.
static void hide_vdso(pid_t program) {
    struct __ptrace_syscall_info info;
    if (waitpid(program, NULL, 0) < 0 || ptrace(PTRACE_GET_SYSCALL_INFO, program, sizeof info, &info) < 0)
        err(1, "wait for exec");
    long *word = (long *)info.stack_pointer, type;
    for (int lists = 2; lists;) lists -= !ptrace(PTRACE_PEEKDATA, program, word++, 0);  // Arguments and environment.
    for (; (type = ptrace(PTRACE_PEEKDATA, program, word, 0)) > AT_NULL; word += 2)
        if (type == AT_SYSINFO_EHDR) ptrace(PTRACE_POKEDATA, program, word, AT_IGNORE);
    ptrace(PTRACE_DETACH, program, 0, 0);
}

int main(int count, char **arguments) {
    if (count < 4) errx(2, "usage: intercept disk|clock CONTROL PROGRAM...");
    int is_clock = !strcmp(arguments[1], "clock"), ready[2];
    int file = open(arguments[2], O_RDWR | O_CLOEXEC);
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (control == MAP_FAILED || pipe2(ready, O_CLOEXEC)) err(1, "%s", arguments[2]);
    // Without the second flag, each of Go's preemption signals would start a delay again.
    listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                       SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV,
                       is_clock ? &PROGRAM(clock_calls) : &PROGRAM(disk_calls));
    if (listener < 0) err(1, "seccomp");
    pid_t program = getpid();
    if (fork()) {
        char byte;
        close(ready[1]);
        if (read(ready[0], &byte, 1) != 1) errx(1, "the child did not start");
        execv(arguments[3], arguments + 3);
        err(1, "%s", arguments[3]);
    }
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    close(ready[0]);
    if (is_clock && ptrace(PTRACE_SEIZE, program, 0, PTRACE_O_TRACEEXEC)) err(1, "ptrace");
    if (write(ready[1], "", 1) != 1) err(1, "pipe");
    if (is_clock) hide_vdso(program);
    for (;;) {
        struct seccomp_notif *call = calloc(1, sizeof *call);
        if (!ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, call)) decide(call);
        else if (errno == ENOENT || errno == EINTR) free(call);
        else err(1, "receive");
    }
}
