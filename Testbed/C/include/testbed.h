// testbed.h: system calls of the testbed that Swift cannot make.
// Belongs here: declarations without system types. Never here: what is started (ChildProcess.swift).
#pragma once

#include <stdbool.h>

/// Starts a program from PATH with default signal handling; returns its process ID, or -1 with errno.
///
/// `input` and `output` replace its standard streams, unless they are -1. A detached process gets a session of its
/// own, so that Ctrl-C does not reach it. A bound process is killed when the calling thread ends. One that
/// adopts becomes the parent of the orphans among its descendants.
int testbed_start(char *const *arguments, char *const *environment, int input, int output, bool detached, bool bound,
                  bool adopts);

/// Makes this process the parent of all orphans among its descendants.
void testbed_adopt_orphans(void);

/// The ID of a child that has exited, which is left for the caller to reap; 0 if there is none.
int testbed_exited_child(void);

/// The inode of the TCP socket that is connected from `source` to `destination`, both ports on loopback; 0 if unknown.
unsigned long testbed_socket_inode(unsigned short source, unsigned short destination);
