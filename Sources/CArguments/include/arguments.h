// arguments.h: the command line, as the C library received it.
// Belongs here: the declaration. Never here: its conversion to strings (ProcessArguments.swift).
#pragma once

/// Returns argv; NULL if the C library did not pass it.
char *const *process_arguments(void);
