// timer.h: timerfd_create(2) and timerfd_settime(2) as functions that Swift can call.
// Belongs here: declarations without system types. Never here: when they are called (LoopTimer.swift).
#pragma once

/// A timer of the monotonic clock that reads as bytes once it has gone off; -1 with errno.
int timer_open(void);

/// Has it go off at a moment and at no other; at 0 never.
int timer_set(int descriptor, long long nanoseconds);
