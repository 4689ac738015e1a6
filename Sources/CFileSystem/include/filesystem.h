// filesystem.h: statfs(2), fallocate(2) and renameat2(2) as functions that Swift can call.
// Belongs here: declarations without system types. Never here: when they are called (PosixDisk.swift).
#pragma once

/// Whether an open file is kept in memory, and goes with the machine.
int file_is_in_memory(int descriptor);

/// Gives a file room for its first bytes, which read as zeroes; -1 with errno.
int file_allocate(int descriptor, long long bytes);

/// Swaps two names in one step; -1 with errno.
int file_exchange(const char *one, const char *other);
