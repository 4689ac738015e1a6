// testbed.c: implements testbed.h.
// Between fork and exec only async-signal-safe functions are called, because the parent has threads.
#define _GNU_SOURCE
#include "testbed.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static void prepare_child(int input, int output) {
  const int close_on_exec = 4;  // CLOSE_RANGE_CLOEXEC
  const int descriptors_max = 1 << 16;
  sigset_t none;
  sigemptyset(&none);
  for (int number = 1; number < NSIG; number++) signal(number, SIG_DFL);
  sigprocmask(SIG_SETMASK, &none, 0);
  if (input >= 0) dup2(input, STDIN_FILENO);
  if (output >= 0) dup2(output, STDOUT_FILENO), dup2(output, STDERR_FILENO);
  if (syscall(SYS_close_range, 3, ~0U, close_on_exec) == 0) return;
  for (int descriptor = 3; descriptor < descriptors_max; descriptor++) fcntl(descriptor, F_SETFD, FD_CLOEXEC);
}

int testbed_start(char *const *arguments, char *const *environment, int input, int output, bool detached, bool bound,
                  bool adopts) {
  int errors[2], failure = 0;
  if (pipe2(errors, O_CLOEXEC) != 0) return -1;
  const pid_t parent = getpid(), child = fork();
  if (child == 0) {
    if (detached) setsid();
    if (adopts) testbed_adopt_orphans();
    if (bound && (prctl(PR_SET_PDEATHSIG, (unsigned long)SIGKILL) != 0 || getppid() != parent)) _exit(127);
    prepare_child(input, output);
    execvpe(arguments[0], arguments, environment);
    failure = errno;
    _exit(write(errors[1], &failure, sizeof failure) < 0 ? 126 : 127);
  }
  if (child < 0) failure = errno;
  close(errors[1]);
  while (child > 0 && read(errors[0], &failure, sizeof failure) < 0 && errno == EINTR) continue;
  close(errors[0]);
  if (failure == 0) return child;
  if (child > 0) waitpid(child, 0, 0);
  errno = failure;
  return -1;
}

void testbed_adopt_orphans(void) { prctl(PR_SET_CHILD_SUBREAPER, 1UL); }

int testbed_exited_child(void) {
  siginfo_t info = {0};
  return waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) == 0 ? info.si_pid : 0;
}

// Reading /proc/net/tcp instead would take tens of milliseconds for each connection.
unsigned long testbed_socket_inode(unsigned short source, unsigned short destination) {
  const unsigned loopback = htonl(INADDR_LOOPBACK);
  struct {
    struct nlmsghdr header;
    struct inet_diag_req_v2 body;
  } request = {
      .header = {.nlmsg_len = sizeof request, .nlmsg_type = SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST},
      .body = {.sdiag_family = AF_INET,
               .sdiag_protocol = IPPROTO_TCP,
               .idiag_states = ~0U,
               .id = {.idiag_sport = htons(source),
                      .idiag_dport = htons(destination),
                      .idiag_src = {loopback},
                      .idiag_dst = {loopback},
                      .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}}};
  struct {
    struct nlmsghdr header;
    struct inet_diag_msg body;
  } response;
  const int link = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
  if (link < 0) return 0;
  const bool found = send(link, &request, sizeof request, 0) == sizeof request &&
                     recv(link, &response, sizeof response, 0) == sizeof response &&
                     response.header.nlmsg_type == SOCK_DIAG_BY_FAMILY;
  close(link);
  return found ? response.body.idiag_inode : 0;
}
