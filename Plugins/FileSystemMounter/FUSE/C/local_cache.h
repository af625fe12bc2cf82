// The index through which a database server reads the pages of its writer's local cache without FUSE requests.
// Modules/Storage/LocalCache.md explains it.
//
// The server can write to all of this memory. The mount takes only hints and statistics from it, and checks every value
// that it uses as an index. No function waits for another process.
#ifndef BOREALIS_LOCAL_CACHE_H
#define BOREALIS_LOCAL_CACHE_H

#include "shared_io.h"

// The version changes with the layout or the protocol. A library of another version leaves these reads to FUSE.
enum { LC_VERSION = 1, LC_CHUNK_PAGES = 128, LC_PARTS = 64, LC_WAYS = 8, LC_COUNTERS = 16 };

// A chunk has the blocks of `object` from `range` times `LC_CHUNK_PAGES` on. It is in use while its sequence number is
// odd, and that number grows whenever a page is withdrawn. A checksum of 0 means that the page is not published.
typedef struct {
  uint64_t sequence, object, range;
  // One bit for each page that the server has read.
  uint64_t reads[LC_CHUNK_PAGES / 64];
  uint32_t checksums[LC_CHUNK_PAGES];
} lc_chunk;
typedef struct { uint64_t reads, nanoseconds, padding[6]; } lc_counter;
typedef struct {
  // The server reads only the ranges that fall into the first `share` of the `LC_PARTS`.
  uint64_t version, chunk_count, share, padding[5];
  // The reads are spread over several counters, so that two processes rarely write to the same cache line.
  lc_counter counters[LC_COUNTERS];
  // The chunks follow, and then the buckets, each with `LC_WAYS` chunk numbers plus 1 as hints.
} lc_header;

// A process's private description of the memory.
typedef struct { void *start; uint64_t chunk_count; } lc_map;
typedef struct { uint64_t chunk, position, sequence; uint32_t checksum; } lc_found;

#define LC_HEADER(map) ((lc_header *)(map).start)

static inline uint64_t lc_bucket_count(uint64_t chunks) { return chunks / 2 + 1; }
static inline uint64_t lc_size(uint64_t chunks) {
  return sizeof(lc_header) + chunks * sizeof(lc_chunk) + lc_bucket_count(chunks) * LC_WAYS * sizeof(uint32_t);
}
static inline lc_chunk *lc_chunks(lc_map map) { return (lc_chunk *)(LC_HEADER(map) + 1); }
static inline uint32_t *lc_bucket(lc_map map, uint64_t object, uint64_t range) {
  uint64_t number = sio_hash(object, range) % lc_bucket_count(map.chunk_count);
  return (uint32_t *)(lc_chunks(map) + map.chunk_count) + number * LC_WAYS;
}

// MARK: The server's side

// Looks for the chunk of a block, and loads the block's checksum, which is 0 if only other blocks are published.
static inline bool lc_find_chunk(lc_map map, uint64_t object, uint64_t block, lc_found *found) {
  uint64_t range = block / LC_CHUNK_PAGES;
  if (map.start == NULL || (object + range) % LC_PARTS >= SIO_LOAD(LC_HEADER(map)->share)) return false;
  uint32_t *bucket = lc_bucket(map, object, range);
  for (int way = 0; way < LC_WAYS; way++) {
    found->chunk = (uint64_t)SIO_LOAD(bucket[way]) - 1;
    if (found->chunk >= map.chunk_count) continue;
    lc_chunk *chunk = &lc_chunks(map)[found->chunk];
    found->sequence = SIO_LOAD(chunk->sequence);
    if (found->sequence % 2 == 0 || SIO_LOAD(chunk->object) != object || SIO_LOAD(chunk->range) != range) continue;
    found->position = block % LC_CHUNK_PAGES;
    found->checksum = SIO_LOAD(chunk->checksums[found->position]);
    return true;
  }
  return false;
}
// Looks for a published page. A copy of it is valid only if `lc_confirm` then returns true, and if it has the checksum.
static inline bool lc_find(lc_map map, uint64_t object, uint64_t block, lc_found *found) {
  return lc_find_chunk(map, object, block, found) && found->checksum != 0;
}
// Returns the offset of a page in the file.
static inline uint64_t lc_offset(lc_found found) { return (found.chunk * LC_CHUNK_PAGES + found.position) * SIO_PAGE; }
static inline bool lc_confirm(lc_map map, lc_found found) {
  __atomic_thread_fence(__ATOMIC_ACQUIRE);
  return SIO_LOAD(lc_chunks(map)[found.chunk].sequence) == found.sequence;
}
// Records a successful read and its duration.
static inline void lc_count(lc_map map, lc_found found, uint64_t nanoseconds) {
  uint64_t *reads = &lc_chunks(map)[found.chunk].reads[found.position / 64], bit = 1ull << found.position % 64;
  if (!(SIO_LOAD(*reads) & bit)) __atomic_fetch_or(reads, bit, __ATOMIC_RELAXED);
  lc_counter *counter = &LC_HEADER(map)->counters[found.chunk % LC_COUNTERS];
  __atomic_fetch_add(&counter->nanoseconds, nanoseconds, __ATOMIC_RELAXED);
  __atomic_fetch_add(&counter->reads, 1, __ATOMIC_RELAXED);
}

// MARK: The mount's side

// Prepares memory that consists of zeros.
static inline void lc_initialize(lc_map map) {
  LC_HEADER(map)->version = LC_VERSION, LC_HEADER(map)->chunk_count = map.chunk_count;
}
static inline void lc_set_share(lc_map map, uint64_t share) { SIO_STORE(LC_HEADER(map)->share, share); }
// Withdraws all pages of a chunk.
static inline void lc_release(lc_map map, uint64_t number) {
  lc_chunk *chunk = &lc_chunks(map)[number];
  uint64_t sequence = SIO_LOAD(chunk->sequence);
  if (sequence % 2 == 0) return;
  SIO_STORE(chunk->sequence, sequence + 1);
  uint32_t *bucket = lc_bucket(map, SIO_LOAD(chunk->object), SIO_LOAD(chunk->range));
  for (int way = 0; way < LC_WAYS; way++)
    if (SIO_LOAD(bucket[way]) == number + 1) SIO_STORE(bucket[way], 0);
}
// Gives a released chunk a range. If its bucket is full, the server reads the range through FUSE.
static inline void lc_assign(lc_map map, uint64_t number, uint64_t object, uint64_t range) {
  lc_chunk *chunk = &lc_chunks(map)[number];
  for (int i = 0; i < LC_CHUNK_PAGES; i++) __atomic_store_n(&chunk->checksums[i], 0, __ATOMIC_RELEASE);
  for (int i = 0; i < LC_CHUNK_PAGES / 64; i++) SIO_STORE(chunk->reads[i], 0);
  SIO_STORE(chunk->object, object);
  SIO_STORE(chunk->range, range);
  SIO_STORE(chunk->sequence, SIO_LOAD(chunk->sequence) | 1);
  uint32_t *bucket = lc_bucket(map, object, range);
  int way = 0;
  while (way < LC_WAYS && SIO_LOAD(bucket[way]) != 0) way++;
  if (way < LC_WAYS) SIO_STORE(bucket[way], (uint32_t)number + 1);
}
static inline void lc_publish(lc_map map, uint64_t number, uint64_t position, uint32_t checksum) {
  SIO_STORE(lc_chunks(map)[number].checksums[position], checksum);
}
static inline void lc_withdraw(lc_map map, uint64_t number, uint64_t position) {
  lc_chunk *chunk = &lc_chunks(map)[number];
  SIO_STORE(chunk->checksums[position], 0);
  SIO_STORE(chunk->sequence, SIO_LOAD(chunk->sequence) + 2);
}
// Returns and clears the bits of the 64 pages from `word` times 64 on that the server has read.
static inline uint64_t lc_take_reads(lc_map map, uint64_t number, uint64_t word) {
  return __atomic_exchange_n(&lc_chunks(map)[number].reads[word], 0, __ATOMIC_RELAXED);
}
// Returns and clears the number and the total duration of the server's reads.
static inline lc_counter lc_take_counters(lc_map map) {
  lc_counter sum = {0};
  for (int i = 0; i < LC_COUNTERS; i++) {
    // The limits keep the values of a faulty server from overflowing the mount's statistics.
    sum.reads += (uint32_t)__atomic_exchange_n(&LC_HEADER(map)->counters[i].reads, 0, __ATOMIC_RELAXED);
    sum.nanoseconds += __atomic_exchange_n(&LC_HEADER(map)->counters[i].nanoseconds, 0, __ATOMIC_RELAXED) % (1ull << 48);
  }
  return sum;
}

#endif
