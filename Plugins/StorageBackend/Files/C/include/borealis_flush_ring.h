#ifndef BOREALIS_FLUSH_RING_H
#define BOREALIS_FLUSH_RING_H
#include <stdint.h>

/// An io_uring instance (Linux 5.6 and later) for writes and flushes.
///
/// Only one thread at a time may use a ring. Unless it was created with `is_shared`, that must be the creating thread.
typedef struct borealis_flush_ring borealis_flush_ring;

/// Creates a ring for up to `entries` queued requests. Returns 0 or an errno value: ENOSYS if the system lacks
/// io_uring, or EPERM if it is forbidden, as in many containers.
int borealis_flush_ring_make(unsigned entries, int is_shared, borealis_flush_ring **ring);

/// Frees the ring, which must have no request in progress.
void borealis_flush_ring_free(borealis_flush_ring *ring);

/// These functions queue a write, an fdatasync or a read for the next `borealis_flush_ring_enter`. `bytes` must stay
/// valid until the request's completion, which carries `tag`, has been taken. They return 0, or EAGAIN if the queue is
/// full.
int borealis_flush_ring_write(
  borealis_flush_ring *ring, int descriptor, const void *bytes, uint32_t length, uint64_t offset, uint64_t tag);
int borealis_flush_ring_data_sync(borealis_flush_ring *ring, int descriptor, uint64_t tag);
int borealis_flush_ring_read(
  borealis_flush_ring *ring, int descriptor, void *bytes, uint32_t length, uint64_t tag);

/// Submits the queued requests, and blocks until `least` completions are available. Returns 0 or an errno value. After
/// EINTR, EAGAIN or EBUSY, take the available completions and call it again.
int borealis_flush_ring_enter(borealis_flush_ring *ring, unsigned least);

/// Takes one completion and returns 1, or returns 0 if there is none. `result` is a byte count or a negated errno
/// value.
int borealis_flush_ring_take(borealis_flush_ring *ring, uint64_t *tag, int32_t *result);

/// Creates an eventfd, or returns -1 and sets errno. A queued read of it lets another thread end a wait on the ring.
int borealis_flush_ring_make_wakeup(void);
/// Signals the eventfd, which completes a read of it. Any thread may call this.
void borealis_flush_ring_wake(int wakeup);

#endif
