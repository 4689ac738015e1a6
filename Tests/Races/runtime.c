// runtime.c: tells ThreadSanitizer how Swift's runtime, which is not instrumented, orders threads.
// Belongs here: annotations, mostly through the linker's --wrap. Never here: suppressions (suppressions.txt).
#include <sanitizer/tsan_interface.h>
#include <stdint.h>

#define METHOD __attribute__((swiftcall)) void
#define SELF __attribute__((swift_context)) void *self

// Only the fast paths of Mutex are inlined, so without these wrappers a contended lock looks like a race.
METHOD real_lock(uint32_t thread, SELF) __asm__("__real_" LOCK_SYMBOL);
METHOD real_unlock(SELF) __asm__("__real_" UNLOCK_SYMBOL);
METHOD lock(uint32_t thread, SELF) __asm__("__wrap_" LOCK_SYMBOL);
METHOD unlock(SELF) __asm__("__wrap_" UNLOCK_SYMBOL);

METHOD lock(uint32_t thread, SELF) {
  real_lock(thread, self);
  __tsan_acquire(self);
}

METHOD unlock(SELF) {
  __tsan_release(self);
  real_unlock(self);
}

// The runtime reports every use of a lazy global or a generic type as an acquire and a release, which hides most races.
// Its reports are therefore turned off, and the wrapper below reports only that an initializer precedes each use.
extern _Bool _swift_tsan_enabled;
__attribute__((constructor)) static void disable_annotations(void) { _swift_tsan_enabled = 0; }

void __real_swift_once(void *token, void (*initialize)(void *), void *context);

struct once {
  void *token;
  void (*initialize)(void *);
  void *context;
};

static void initialize_and_release(void *argument) {
  struct once *once = argument;
  once->initialize(once->context);
  __tsan_release(once->token);
}

void __wrap_swift_once(void *token, void (*initialize)(void *), void *context) {
  __real_swift_once(token, initialize_and_release, &(struct once){token, initialize, context});
  __tsan_acquire(token);
}
