// process.c: the system calls behind process.h.
// Belongs here: code that must be in C. Source: vfork(2), execveat(2), close_range(2), prctl(2), getauxval(3).
#include "process.h"

#include <errno.h>
#include <fcntl.h>
#include <link.h>
#include <signal.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

const char *process_program_path(void) { return (const char *)getauxval(AT_EXECFN); }

const char *process_explicit_loader(void) {
  if (getauxval(AT_BASE) != 0) return 0;
  for (struct link_map *map = _r_debug.r_map; map; map = map->l_next) {
    if (map->l_addr == _r_debug.r_ldbase) return map->l_name;
  }
  return 0;
}

int process_open_executable(const char *path) {
  // O_PATH, which is defined under that name only with _GNU_SOURCE.
  int opened = open(path, __O_PATH | O_CLOEXEC);
  if (opened < 0 || opened > STDERR_FILENO) return opened;
  int moved = fcntl(opened, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  close(opened);
  return moved;
}

int process_open_pipe(int *ends) { return (int)syscall(SYS_pipe2, ends, O_CLOEXEC); }

int process_spawn(int executable, int stream, char *const *arguments, char *const *environment) {
  const int empty_path = 0x1000;  // AT_EMPTY_PATH
  const rlim_t closed_max = 1 << 20;
  struct rlimit files = {closed_max, closed_max};
  getrlimit(RLIMIT_NOFILE, &files);
  const int end = (int)(files.rlim_cur < closed_max ? files.rlim_cur : closed_max);
  // The child shares this memory until it executes the program or exits.
  volatile int failure = 0;
  pid_t child = vfork();
  if (child == 0) {
    if (dup2(stream, 0) == 0 && syscall(SYS_dup3, executable, 1, O_CLOEXEC) == 1) {
      // close_range needs Linux 5.9.
      if (syscall(SYS_close_range, 2, ~0U, 0) != 0) {
        for (int descriptor = 2; descriptor < end; descriptor++) syscall(SYS_close, descriptor);
      }
      syscall(SYS_execveat, 1, "", arguments, environment, empty_path);
    }
    failure = errno;
    _exit(127);
  }
  if (child < 0 || failure == 0) return child;
  waitpid(child, 0, 0);
  errno = failure;
  return -1;
}

int process_confine(const char *name) {
  if (prctl(PR_SET_NAME, name, 0UL, 0UL, 0UL) != 0) return -1;
  if (prctl(PR_SET_PDEATHSIG, (unsigned long)SIGKILL, 0UL, 0UL, 0UL) != 0) return -1;
  if (prctl(PR_SET_DUMPABLE, 0UL, 0UL, 0UL, 0UL) != 0) return -1;
  return prctl(PR_SET_NO_NEW_PRIVS, 1UL, 0UL, 0UL, 0UL);
}

void process_disable_huge_pages(void) { prctl(PR_SET_THP_DISABLE, 1UL, 0UL, 0UL, 0UL); }

void process_name_thread(const char *name) { prctl(PR_SET_NAME, name, 0, 0, 0); }
