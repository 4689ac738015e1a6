// filesystem.h: Linux's file system calls that Swift cannot import.
// Belongs here: declarations without system types. Never here: when they are called (PosixDisk.swift).
#pragma once

/// Gives a file room for its first bytes, which read as zeroes; -1 with errno.
int file_allocate(int descriptor, long long bytes);

/// Reads from the system's cache only; -1 with errno, which is EAGAIN if the bytes are not there.
long file_read_cached(int descriptor, void *buffer, unsigned long bytes, long long offset);

/// Writes a file's dirty pages to the device without flushing its cache; -1 with errno.
/// It waits for these pages if `waits` is not 0, and otherwise only for those of earlier calls.
int file_write_back(int descriptor, int waits);

/// Swaps two names in one step; -1 with errno.
int file_exchange(const char *one, const char *other);
