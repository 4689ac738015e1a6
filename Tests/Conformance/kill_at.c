/* kill_at.c: loaded before the C library, kills the process just before its Nth change of a name in a directory.
   Belongs here: that alone. Never here: what has to survive it (test_layout_upgrade.py).
   KILL_AT holds N, counted from 1. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/types.h>

static atomic_int calls;

static void count(void) {
    const char *limit = getenv("KILL_AT");
    if (limit && atomic_fetch_add(&calls, 1) + 1 == atoi(limit)) raise(SIGKILL);
}

#define WRAP(name, parameters, arguments) \
    int name parameters { \
        count(); \
        return ((int(*) parameters)dlsym(RTLD_NEXT, #name)) arguments; \
    }

WRAP(remove, (const char *path), (path))
WRAP(rmdir, (const char *path), (path))
WRAP(mkdir, (const char *path, mode_t mode), (path, mode))
WRAP(symlink, (const char *target, const char *path), (target, path))

int rename(const char *from, const char *to) {
    const char *end = from;
    while (*end) end++;
    /* Renaming "." changes nothing: it is how the server asks whether two directories are on one mount. */
    if (end == from || end[-1] != '.') count();
    return ((int (*)(const char *, const char *))dlsym(RTLD_NEXT, "rename"))(from, to);
}
