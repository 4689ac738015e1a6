// arguments.c: captures the command line before `main` runs.
// Belongs here: the constructor, which Swift 6.2 cannot declare. Never here: parsing (Settings).
// Source: glibc's csu/libc-start.c passes argc, argv and envp to every constructor.
#include "arguments.h"

static char *const *captured;

__attribute__((constructor)) static void capture(int count, char *const *arguments) {
    (void)count;
    captured = arguments;
}

char *const *process_arguments(void) { return captured; }
