// The protocol by which a database server reads and overwrites cached pages without FUSE requests. The mount, the
// preloaded library and the model test all use this code. Plugins/FileSystemMounter/SharedIO.md explains it.
//
// The server can write to all of this memory. The mount therefore checks every value that it uses as an index, and
// keeps its own copies of `head` and of the sizes. No function waits for another process.
#ifndef BOREALIS_SHARED_IO_H
#define BOREALIS_SHARED_IO_H

#include <linux/futex.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// The model test replaces these to switch processes before each access, to plant bugs, and to make collisions common.
#ifndef SIO_MODEL
#define SIO_STEP() ((void)0)
#define SIO_HAS_BUG(name) false
#define SIO_COPY memcpy
enum { SIO_PAGE = 8192, SIO_SLOTS = 256, SIO_MARKS = 1 << 14, SIO_FILES = 1 << 14, SIO_BUCKETS_MIN = 1 << 16 };
#endif

// The version changes with the layout or the protocol. A library of another version leaves all calls to FUSE.
enum { SIO_VERSION = 3, SIO_WAYS = 8, SIO_BATCH = 32, SIO_OBJECT_BITS = 40, SIO_ALL_REFERENCES = 3 };
// The phases of a slot. Its state is four times its ticket plus its phase.
enum { SIO_FREE, SIO_FILLING, SIO_READY, SIO_CANCELLED };
// The results of `sio_take`.
enum { SIO_SKIP, SIO_APPLY, SIO_DAMAGED };
// The block of a slot that has no bytes, and only reports that its file's shared size has grown.
static const uint64_t SIO_NO_BLOCK = UINT64_MAX;

#define SIO_LOAD(place) (SIO_STEP(), __atomic_load_n(&(place), __ATOMIC_SEQ_CST))
#define SIO_STORE(place, value) (SIO_STEP(), __atomic_store_n(&(place), value, __ATOMIC_SEQ_CST))
#define SIO_SWAP(place, old, value) \
  (SIO_STEP(), __atomic_compare_exchange_n(&(place), &(old), value, false, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST))

// A frame of the cache is published while its sequence number is odd. Its checksum is the page's CRC32C.
typedef struct { uint64_t sequence, object, block; uint32_t references, checksum; } sio_frame;
typedef struct { uint64_t state, inode, block, padding[5]; uint8_t bytes[SIO_PAGE]; } sio_slot;
typedef struct {
  uint64_t version, frame_count, device, is_closed, bucket_count, padding[3];
  // The ring has the tickets from `head` to before `tail`.
  uint64_t head, tail;
  // The number of queued writes at which the mount's thread wants to be woken, or 0 if it is awake.
  uint32_t wake_count, more_padding[11];
  // For each hash of a block, the value that `head` must reach before the cache has the block's last write.
  uint64_t marks[SIO_MARKS];
  // For each remainder of an inode number, the quotient and the file's object.
  uint64_t files[SIO_FILES];
  // For each remainder of an inode number, a `sio_growth` in 32, 24 and 8 bits.
  uint64_t growths[SIO_FILES];
  sio_slot slots[SIO_SLOTS];
  // The frames follow, and then the buckets, each with `SIO_WAYS` frame numbers plus 1 as hints.
} sio_header;

// A process's private description of the memory.
typedef struct { void *start; uint64_t frame_count; } sio_map;
typedef struct { uint64_t inode, block; const void *bytes; } sio_write;
typedef struct { uint64_t frame, sequence; uint32_t checksum; } sio_found;
// The quotient of an inode number, the file's shared size, and the number of blocks that the server may still append.
typedef struct { uint64_t quotient, blocks, granted; } sio_growth;

#define SIO_HEADER(map) ((sio_header *)(map).start)
#define SIO_SLOT(map, ticket) (&SIO_HEADER(map)->slots[(ticket) % SIO_SLOTS])
#define SIO_GROWTH(map, inode) (SIO_HEADER(map)->growths[(inode) % SIO_FILES])
#define SIO_MARK(map, inode, block) (SIO_HEADER(map)->marks[sio_hash(inode, block) % SIO_MARKS])

static inline uint64_t sio_hash(uint64_t file, uint64_t block) {
  uint64_t x = (file * 0x9E3779B97F4A7C15 + block) * 0xBF58476D1CE4E5B9;
  x = (x ^ x >> 31) * 0x94D049BB133111EB;
  return x ^ x >> 32;
}
// Returns the number of buckets for so many frames, which is a power of two.
static inline uint64_t sio_buckets_for(uint64_t frames) {
  uint64_t count = SIO_BUCKETS_MIN;
  while (count * 2 < frames) count *= 2;
  return count;
}
static inline uint64_t sio_size(uint64_t frames) {
  return sizeof(sio_header) + frames * sizeof(sio_frame) + sio_buckets_for(frames) * SIO_WAYS * sizeof(uint32_t);
}
static inline sio_frame *sio_frames(sio_map map) { return (sio_frame *)(SIO_HEADER(map) + 1); }
static inline uint32_t *sio_bucket(sio_map map, uint64_t object, uint64_t block) {
  uint64_t mask = (SIO_LOAD(SIO_HEADER(map)->bucket_count) - 1) & (sio_buckets_for(map.frame_count) - 1);
  return (uint32_t *)(sio_frames(map) + map.frame_count) + (sio_hash(object, block) & mask) * SIO_WAYS;
}
static inline uint64_t sio_tail(sio_map map) { return SIO_LOAD(SIO_HEADER(map)->tail); }
static inline bool sio_is_closed(sio_map map) { return SIO_LOAD(SIO_HEADER(map)->is_closed) != 0; }
// Returns whether the ring may hold a write of a block.
static inline bool sio_is_queued(sio_map map, uint64_t inode, uint64_t block) {
  uint64_t mark = SIO_LOAD(SIO_MARK(map, inode, block));
  return mark > SIO_LOAD(SIO_HEADER(map)->head) && !SIO_HAS_BUG(IGNORE_QUEUED_WRITE);
}
static inline void sio_wake(sio_map map) {
  uint32_t *word = &SIO_HEADER(map)->wake_count;
  if (__atomic_exchange_n(word, 0, __ATOMIC_SEQ_CST) != 0) syscall(SYS_futex, word, FUTEX_WAKE, 1, NULL, NULL, 0);
}

static inline uint64_t sio_pack(uint64_t inode, uint64_t blocks, uint64_t granted) {
  return inode / SIO_FILES << 32 | blocks << 8 | granted;
}
static inline sio_growth sio_unpack(uint64_t word) {
  return (sio_growth){word >> 32, word >> 8 & 0xFFFFFF, word & 0xFF};
}
// Returns a file's shared size in blocks, or 0 if it has none. The file is at least that long.
static inline uint64_t sio_shared_blocks(sio_map map, uint64_t inode) {
  sio_growth growth = sio_unpack(SIO_LOAD(SIO_GROWTH(map, inode)));
  return growth.quotient == inode / SIO_FILES ? growth.blocks : 0;
}

// MARK: The server's side

// Returns the object of a shared file, or 0 if it is not known.
static inline uint64_t sio_object(sio_map map, uint64_t inode) {
  uint64_t entry = SIO_LOAD(SIO_HEADER(map)->files[inode % SIO_FILES]);
  return entry >> SIO_OBJECT_BITS == inode / SIO_FILES ? entry & ((1ull << SIO_OBJECT_BITS) - 1) : 0;
}
// Looks for the published frame of a page. A copy of the frame is valid only if `sio_confirm` then returns true, and if
// it has the checksum.
static inline bool sio_find(sio_map map, uint64_t object, uint64_t block, sio_found *found) {
  uint32_t *bucket = sio_bucket(map, object, block);
  for (int way = 0; way < SIO_WAYS; way++) {
    found->frame = (uint64_t)SIO_LOAD(bucket[way]) - 1;
    if (found->frame >= map.frame_count) return false;
    sio_frame *frame = &sio_frames(map)[found->frame];
    found->sequence = SIO_LOAD(frame->sequence);
    if (found->sequence % 2 == 0 || SIO_LOAD(frame->object) != object || SIO_LOAD(frame->block) != block) continue;
    found->checksum = SIO_LOAD(frame->checksum);
    return true;
  }
  return false;
}
static inline bool sio_confirm(sio_map map, sio_found found) {
  sio_frame *frame = &sio_frames(map)[found.frame];
  __atomic_thread_fence(__ATOMIC_ACQUIRE);
  if (SIO_LOAD(frame->sequence) != found.sequence && !SIO_HAS_BUG(ACCEPT_CHANGED_FRAME)) return false;
  if (SIO_LOAD(frame->references) != SIO_ALL_REFERENCES) SIO_STORE(frame->references, SIO_ALL_REFERENCES);
  return !sio_is_closed(map);
}
// Queues the write of a block, or returns false without an effect, in which case the caller must use FUSE.
static inline bool sio_enqueue(sio_map map, uint64_t inode, uint64_t block, const void *bytes) {
  sio_header *header = SIO_HEADER(map);
  uint64_t head, ticket;
  do {
    head = SIO_LOAD(header->head);
    ticket = SIO_LOAD(header->tail);
    if (ticket - head >= SIO_SLOTS || sio_is_closed(map)) return false;
  } while (!SIO_SWAP(header->tail, ticket, ticket + 1));
  sio_slot *slot = SIO_SLOT(map, ticket);
  uint64_t state = ticket * 4 + SIO_FREE;
  if (!SIO_SWAP(slot->state, state, ticket * 4 + SIO_FILLING)) return false;
  __atomic_thread_fence(__ATOMIC_RELEASE);
  SIO_STORE(slot->inode, inode);
  SIO_STORE(slot->block, block);
  if (bytes != NULL) SIO_COPY(slot->bytes, bytes, SIO_PAGE);
  uint64_t mark = SIO_LOAD(SIO_MARK(map, inode, block));
  while ((mark <= ticket || SIO_HAS_BUG(LOWER_MARK)) && !SIO_SWAP(SIO_MARK(map, inode, block), mark, ticket + 1)) {}
  state = ticket * 4 + SIO_FILLING;
  if (!SIO_SWAP(slot->state, state, ticket * 4 + SIO_READY)) {
    // The mount has cancelled the write, and leaves the slot unused until it is given back here.
    state = ticket * 4 + SIO_CANCELLED;
    (void)SIO_SWAP(slot->state, state, ticket * 4 + SIO_FREE);
    return SIO_HAS_BUG(IGNORE_CANCELLATION);
  }
  uint32_t wanted = SIO_LOAD(header->wake_count);
  if (wanted != 0 && ticket + 1 - head >= wanted) sio_wake(map);
  return true;
}
// Adds `count` blocks of zeros to a file whose shared size is `block`, or returns false if no grant allows that. The
// caller must then queue a write of the file or send one through FUSE, which makes the mount extend it on the volume.
static inline bool sio_append(sio_map map, uint64_t inode, uint64_t block, uint64_t count) {
  uint64_t word = SIO_LOAD(SIO_GROWTH(map, inode));
  sio_growth growth = sio_unpack(word);
  if (growth.quotient != inode / SIO_FILES || growth.blocks != block || growth.granted < count) return false;
  uint64_t grown = sio_pack(inode, block + count, growth.granted - count);
  if (SIO_HAS_BUG(APPEND_WITHOUT_SWAP)) return SIO_STORE(SIO_GROWTH(map, inode), grown), true;
  return SIO_SWAP(SIO_GROWTH(map, inode), word, grown);
}

// MARK: The mount's side

// Prepares memory that consists of zeros.
static inline void sio_initialize(sio_map map) {
  sio_header *header = SIO_HEADER(map);
  header->version = SIO_VERSION, header->frame_count = map.frame_count, header->bucket_count = SIO_BUCKETS_MIN;
  for (uint64_t ticket = 0; ticket < SIO_SLOTS; ticket++) header->slots[ticket].state = ticket * 4 + SIO_FREE;
}
// Sets the minor device number of the mount, whose major number is 0.
static inline void sio_set_device(sio_map map, uint64_t device) { SIO_STORE(SIO_HEADER(map)->device, device); }
static inline void sio_close(sio_map map) {
  SIO_STORE(SIO_HEADER(map)->is_closed, 1);
  __atomic_thread_fence(__ATOMIC_SEQ_CST);
  sio_wake(map);
}
// Sets the object of a file, or removes the file if that is 0. This can displace another file.
static inline void sio_set_object(sio_map map, uint64_t inode, uint64_t object) {
  if (sio_object(map, inode) == object) return;
  bool fits = object >> SIO_OBJECT_BITS == 0 && inode / SIO_FILES >> (64 - SIO_OBJECT_BITS) == 0;
  SIO_STORE(SIO_HEADER(map)->files[inode % SIO_FILES], fits ? inode / SIO_FILES << SIO_OBJECT_BITS | object : 0);
}

// Returns whether a shared size can describe a file of so many blocks.
static inline bool sio_can_grant(uint64_t inode, uint64_t blocks) {
  return inode / SIO_FILES >> 32 == 0 && blocks >> 24 == 0;
}
// Lets the server append `count` blocks to a file that has `blocks` on the volume, unless it has appended more already.
static inline void sio_grant(sio_map map, uint64_t inode, uint64_t blocks, uint64_t count) {
  uint64_t word = SIO_LOAD(SIO_GROWTH(map, inode));
  sio_growth growth = sio_unpack(word);
  if (growth.quotient == inode / SIO_FILES && growth.blocks > blocks && !SIO_HAS_BUG(GRANT_OLD_SIZE)) return;
  (void)SIO_SWAP(SIO_GROWTH(map, inode), word, sio_pack(inode, blocks, count));
}
// Ends a file's grant, and keeps its shared size.
static inline void sio_revoke(sio_map map, uint64_t inode) {
  uint64_t word = SIO_LOAD(SIO_GROWTH(map, inode));
  if (sio_unpack(word).quotient != inode / SIO_FILES) return;
  if (SIO_HAS_BUG(REVOKE_WITH_STORE)) SIO_STORE(SIO_GROWTH(map, inode), word & ~0xFFull);
  SIO_STEP();
  __atomic_fetch_and(&SIO_GROWTH(map, inode), ~0xFFull, __ATOMIC_SEQ_CST);
}
// Sets the shared size of a file that has no grant.
static inline void sio_set_blocks(sio_map map, uint64_t inode, uint64_t blocks) {
  SIO_STORE(SIO_GROWTH(map, inode), sio_pack(inode, blocks, 0));
}

static inline void sio_withdraw(sio_map map, uint64_t number) {
  sio_frame *frame = &sio_frames(map)[number];
  uint64_t sequence = SIO_LOAD(frame->sequence);
  if (sequence % 2 == 0) return;
  SIO_STORE(frame->sequence, SIO_HAS_BUG(REUSE_SEQUENCE) ? 0 : sequence + 1);
  __atomic_thread_fence(__ATOMIC_RELEASE);
}
static inline void sio_publish(sio_map map, uint64_t number, uint64_t object, uint64_t block, uint32_t checksum) {
  sio_frame *frames = sio_frames(map);
  uint64_t sequence = SIO_LOAD(frames[number].sequence);
  if (sequence % 2 == 0) {
    SIO_STORE(frames[number].object, object);
    SIO_STORE(frames[number].block, block);
    SIO_STORE(frames[number].checksum, checksum);
    SIO_STORE(frames[number].sequence, sequence + 1);
  }
  // The buckets grow with the cache. A page whose bucket has changed is published again by its next read.
  uint64_t needed = sio_buckets_for(number + 1);
  if (needed > SIO_LOAD(SIO_HEADER(map)->bucket_count)) SIO_STORE(SIO_HEADER(map)->bucket_count, needed);
  uint32_t *bucket = sio_bucket(map, object, block);
  for (int way = 0; way < SIO_WAYS; way++)
    if (SIO_LOAD(bucket[way]) == number + 1) return;
  uint64_t way = 0;
  for (; way < SIO_WAYS; way++) {
    uint64_t other = (uint64_t)SIO_LOAD(bucket[way]) - 1;
    if (other >= map.frame_count || SIO_LOAD(frames[other].sequence) % 2 == 0) break;
    uint64_t other_object = SIO_LOAD(frames[other].object);
    if (sio_bucket(map, other_object, SIO_LOAD(frames[other].block)) != bucket) break;
  }
  SIO_STORE(bucket[way < SIO_WAYS ? way : number % SIO_WAYS], (uint32_t)number + 1);
}
static inline bool sio_take_reference(sio_map map, uint64_t number, uint32_t bit) {
  uint32_t *place = &sio_frames(map)[number].references, references = SIO_LOAD(*place);
  if (references & bit) __atomic_store_n(place, references & ~bit, __ATOMIC_RELAXED);
  return references & bit;
}

// Copies the newest complete write of a block from the ring. If it returns false, a subsequent read of the volume has
// every write that had returned before this call. It may run concurrently with `sio_take` and `sio_finish`.
static inline bool sio_read_queued(sio_map map, uint64_t inode, uint64_t block, void *bytes) {
  uint64_t end = SIO_LOAD(SIO_MARK(map, inode, block)), count = end < SIO_SLOTS ? end : SIO_SLOTS;
  for (uint64_t i = 0; i < count; i++) {
    uint64_t ticket = SIO_HAS_BUG(READ_OLDEST_SLOT) ? end - count + i : end - 1 - i, ready = ticket * 4 + SIO_READY;
    sio_slot *slot = SIO_SLOT(map, ticket);
    if (SIO_LOAD(slot->state) != ready || SIO_LOAD(slot->inode) != inode || SIO_LOAD(slot->block) != block) continue;
    SIO_COPY(bytes, slot->bytes, SIO_PAGE);
    __atomic_thread_fence(__ATOMIC_ACQUIRE);
    // If the state has changed, this write and all older ones have been applied.
    return SIO_LOAD(slot->state) == ready || SIO_HAS_BUG(ACCEPT_CHANGED_SLOT);
  }
  return false;
}
// Returns the write with the oldest ticket, or cancels it if it is incomplete. `sio_finish` must follow.
static inline int sio_take(sio_map map, uint64_t ticket, sio_write *write) {
  sio_slot *slot = SIO_SLOT(map, ticket);
  uint64_t state = SIO_LOAD(slot->state), next = (ticket + SIO_SLOTS) * 4 + SIO_FREE;
  if (state / 4 > ticket) return SIO_DAMAGED;
  // A failed swap loads the next phase.
  if (state % 4 == SIO_FREE && SIO_SWAP(slot->state, state, next)) return SIO_SKIP;
  uint64_t cancelled = SIO_HAS_BUG(REUSE_CANCELLED_SLOT) ? next : ticket * 4 + SIO_CANCELLED;
  if (state == ticket * 4 + SIO_FILLING && SIO_SWAP(slot->state, state, cancelled)) return SIO_SKIP;
  if (state % 4 == SIO_CANCELLED && state / 4 < ticket) return SIO_SKIP;
  if (state != ticket * 4 + SIO_READY) return SIO_DAMAGED;
  write->inode = SIO_LOAD(slot->inode), write->block = SIO_LOAD(slot->block), write->bytes = slot->bytes;
  if (SIO_HAS_BUG(ADVANCE_BEFORE_APPLYING)) SIO_STORE(SIO_HEADER(map)->head, ticket + 1);
  return SIO_APPLY;
}
static inline void sio_finish(sio_map map, uint64_t ticket) {
  uint64_t state = ticket * 4 + SIO_READY;
  (void)SIO_SWAP(SIO_SLOT(map, ticket)->state, state, (ticket + SIO_SLOTS) * 4 + SIO_FREE);
  SIO_STORE(SIO_HEADER(map)->head, ticket + 1);
}
// Asks to be woken when the ring has `count` writes. The caller then checks for work, and calls `sio_sleep`.
static inline void sio_arm(sio_map map, uint32_t count) { SIO_STORE(SIO_HEADER(map)->wake_count, count); }
static inline void sio_sleep(sio_map map, uint32_t count, long milliseconds) {
  struct timespec timeout = {milliseconds / 1000, milliseconds % 1000 * 1000000};
  syscall(SYS_futex, &SIO_HEADER(map)->wake_count, FUTEX_WAIT, count, &timeout, NULL, 0);
}

#endif
