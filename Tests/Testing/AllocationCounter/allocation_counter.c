// Counts heap allocations by standing in front of glibc's functions, which stay reachable by their other names. Linked
// into the tests only.
#define _GNU_SOURCE
#include "borealis_allocation_counter.h"
#include <errno.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdlib.h>

static _Atomic uint64_t count;

uint64_t borealis_allocations(void) { return atomic_load_explicit(&count, memory_order_relaxed); }

#ifdef __GLIBC__
#include <malloc.h>

uint64_t borealis_heap_bytes(void) {
  struct mallinfo2 heap = mallinfo2();
  return heap.uordblks + heap.hblkhd;
}

extern void *__libc_malloc(size_t);
extern void *__libc_calloc(size_t, size_t);
extern void *__libc_realloc(void *, size_t);
extern void *__libc_memalign(size_t, size_t);

static void tick(void) { atomic_fetch_add_explicit(&count, 1, memory_order_relaxed); }

void *malloc(size_t size) {
  tick();
  return __libc_malloc(size);
}
void *calloc(size_t items, size_t size) {
  tick();
  return __libc_calloc(items, size);
}
void *realloc(void *old, size_t size) {
  tick();
  return __libc_realloc(old, size);
}
void *memalign(size_t alignment, size_t size) {
  tick();
  return __libc_memalign(alignment, size);
}
void *aligned_alloc(size_t alignment, size_t size) {
  tick();
  return __libc_memalign(alignment, size);
}
int posix_memalign(void **result, size_t alignment, size_t size) {
  tick();
  void *memory = __libc_memalign(alignment, size);
  if (!memory) return ENOMEM;
  *result = memory;
  return 0;
}
#else
uint64_t borealis_heap_bytes(void) { return 0; }
#endif
