// process.h: starts a child process from an open executable, and sets attributes of a process or a thread.
// Belongs here: declarations without system types. Never here: which limits apply (WorkerEntry.swift).
#pragma once

/// The path by which this program was executed.
const char *process_program_path(void);

/// The path of the dynamic loader if the program was started as its argument; otherwise null.
const char *process_explicit_loader(void);

/// Opens an executable, which need not be readable, as a descriptor above the standard streams; -1 with errno.
int process_open_executable(const char *path);

/// Creates a pipe whose ends are closed on exec; returns 0, or -1 with errno. Swift's Glibc lacks pipe2.
int process_open_pipe(int *ends);

/// Starts `executable` with `stream` as its descriptor 0 and no other; returns the process id, or -1 with errno.
///
/// Both descriptors must be above 1. posix_spawn cannot execute a descriptor, and fork would copy the page tables of
/// a large process.
int process_spawn(int executable, int stream, char *const *arguments, char *const *environment);

/// Names this process, and makes it die with the thread that started it, dump no core and gain no privileges.
///
/// Returns 0, or -1 with errno.
int process_confine(const char *name);

/// Names the calling thread; the kernel keeps 15 bytes.
void process_name_thread(const char *name);

/// Turns transparent huge pages off for this process and its children, if the kernel allows it.
void process_disable_huge_pages(void);
