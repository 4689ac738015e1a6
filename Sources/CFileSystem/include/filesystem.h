// filesystem.h: statfs(2), fallocate(2), preadv2(2) and renameat2(2) as functions that Swift can call.
// Belongs here: declarations without system types. Never here: when they are called (PosixDisk.swift).
#pragma once

/// Whether an open file is kept in memory, and goes with the machine.
int file_is_in_memory(int descriptor);

/// Gives a file room for its first bytes, which read as zeroes; -1 with errno.
int file_allocate(int descriptor, long long bytes);

/// Reads from the system's cache only; -1 with errno, which is EAGAIN if the bytes are not there.
long file_read_cached(int descriptor, void *buffer, unsigned long bytes, long long offset);

/// Swaps two names in one step; -1 with errno.
int file_exchange(const char *one, const char *other);
