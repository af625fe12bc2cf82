// A deterministic test of the code in shared_io.h. Backends and the mount are coroutines, and a seeded scheduler
// switches between them before each access to shared memory, stops them for a while, and kills backends.
#include "probe.h"
#include <stdio.h>
#include <stdlib.h>
#include <ucontext.h>

enum {
  NO_BUG, IGNORE_QUEUED_WRITE, ACCEPT_CHANGED_FRAME, LOWER_MARK, IGNORE_CANCELLATION, REUSE_SEQUENCE,
  REUSE_CANCELLED_SLOT, ADVANCE_BEFORE_APPLYING, WRITE_WITHOUT_DRAINING, READ_OLDEST_SLOT, ACCEPT_CHANGED_SLOT,
  APPEND_WITHOUT_SWAP, GRANT_OLD_SIZE, REVOKE_WITH_STORE, APPEND_WITHOUT_SLOT, BUG_COUNT
};
static int bug;
static void step(void);
static void copy(void *to, const void *from, size_t count) {
  for (size_t i = 0; i < count; i++) step(), ((uint8_t *)to)[i] = ((const uint8_t *)from)[i];
}
#define SIO_MODEL
#define SIO_STEP() step()
#define SIO_HAS_BUG(name) (bug == name)
#define SIO_COPY copy
enum { SIO_PAGE = 4, SIO_SLOTS = 3, SIO_MARKS = 2, SIO_FILES = 1, SIO_BUCKETS_MIN = 1 };
#include "../../../Plugins/FileSystemMounter/FUSE/C/shared_io.h"

// Each backend writes one block, and reads all. Every byte of a page is its version times BACKENDS plus its block.
enum { BACKENDS = 4, FRAMES = 3, VERSIONS = 12, INODE = 5, GROWING = 6, OBJECT = 7, SWITCHES_MAX = 1000000 };
static struct {
  probe_random random;
  sio_map map;
  uint64_t head;
  uint8_t frames[FRAMES][SIO_PAGE];
  int frame_blocks[FRAMES], stored[BACKENDS], returned[BACKENDS];
  // For each write, the versions that had returned when it began.
  int earlier[BACKENDS][VERSIONS + 1][BACKENDS];
  // The blocks of a second file: on the volume, at the end of its grants, and after the appends that have returned.
  uint64_t stored_blocks, granted_blocks, returned_blocks;
  int current, running, lock_owner;
  bool is_done[BACKENDS + 1], has_appends;
  const char *violation;
} world;
static ucontext_t scheduler, contexts[BACKENDS + 1];
static uint64_t hits, queued, skipped, kills, appends;

static uint64_t below(uint64_t bound) { return probe_below(&world.random, bound); }
static void yield(void) { swapcontext(&contexts[world.current], &scheduler); }
static void step(void) { if (below(8) == 0) yield(); }
static void expect(bool condition, const char *violation) { if (!condition) world.violation = violation, yield(); }
// A backend that holds the lock stands for the mount's thread that serves its request.
static void lock(void) {
  while (world.lock_owner >= 0) yield();
  world.lock_owner = world.current;
}
static void unlock(void) { world.lock_owner = -1; }

static int version_of(const uint8_t *page, int block) {
  for (int i = 0; i < SIO_PAGE; i++) expect(page[i] == page[0] && page[0] % BACKENDS == block, "a wrong or torn page");
  return page[0] / BACKENDS;
}
static void cache(int block) {
  uint64_t frame = below(FRAMES);
  for (int i = 0; i < FRAMES; i++) if (world.frame_blocks[i] == block) frame = (uint64_t)i;
  uint8_t page[SIO_PAGE];
  memset(page, world.stored[block] * BACKENDS + block, SIO_PAGE);
  sio_withdraw(world.map, frame);
  world.frame_blocks[frame] = block;
  copy(world.frames[frame], page, SIO_PAGE);
  sio_publish(world.map, frame, OBJECT, (uint64_t)block, page[0]);
}
static void apply(int block, const void *bytes) {
  uint8_t page[SIO_PAGE];
  copy(page, bytes, SIO_PAGE);
  int version = version_of(page, block);
  expect(version == ++world.stored[block], "a lost or repeated write");
  for (int i = 0; i < BACKENDS; i++) expect(world.stored[i] >= world.earlier[block][version][i], "a broken prefix");
  cache(block);
}
static uint64_t larger(uint64_t a, uint64_t b) { return a > b ? a : b; }
static void settle(void) {
  uint64_t blocks = sio_shared_blocks(world.map, GROWING);
  expect(blocks <= world.granted_blocks, "growth without a grant");
  world.stored_blocks = larger(world.stored_blocks, blocks);
}
static void drain(void) {
  uint64_t blocks_before = world.returned_blocks;
  int before[BACKENDS];
  memcpy(before, world.returned, sizeof before);
  for (uint64_t end = sio_tail(world.map); world.head < end; world.head++) {
    sio_write write = {0};
    int action = sio_take(world.map, world.head, &write);
    expect(action != SIO_DAMAGED, "a false report of damage");
    if (action != SIO_APPLY) skipped++;
    else if (write.block == SIO_NO_BLOCK) settle();
    else apply((int)write.block, write.bytes);
    sio_finish(world.map, world.head);
  }
  for (int i = 0; i < BACKENDS; i++) expect(world.stored[i] >= before[i], "a sync without an earlier write");
  expect(world.stored_blocks >= blocks_before, "a sync without an earlier append");
}

// Appends a block at the size that the backend sees, sometimes without the library. `stored_blocks` also stands for
// the size that the kernel has.
static void append_block(void) {
  uint64_t least = world.returned_blocks, stored = world.stored_blocks;
  uint64_t block = larger(stored, sio_shared_blocks(world.map, GROWING));
  expect(block >= least, "a size that has shrunk");
  if (below(4) > 0 && sio_append(world.map, GROWING, block, 1) &&
      (bug == APPEND_WITHOUT_SLOT || sio_enqueue(world.map, GROWING, SIO_NO_BLOCK, NULL))) {
    appends++;
  } else {
    lock();
    settle();
    yield();
    if (block == world.stored_blocks) {
      world.granted_blocks = larger(world.granted_blocks, ++world.stored_blocks + 4);
      sio_grant(world.map, GROWING, world.stored_blocks, 4);
    }
    unlock();
  }
  world.returned_blocks = larger(world.returned_blocks, block + 1);
}
// Ends the grant as a truncation does, after which the file must not grow.
static void revoke_grant(void) {
  sio_revoke(world.map, GROWING);
  world.granted_blocks = sio_shared_blocks(world.map, GROWING);
}

static void read_block(int block) {
  int least = world.returned[block];
  uint8_t page[SIO_PAGE];
  sio_found found;
  if (!sio_is_queued(world.map, INODE, (uint64_t)block) && sio_find(world.map, OBJECT, (uint64_t)block, &found)) {
    copy(page, world.frames[found.frame], SIO_PAGE);
    if (sio_confirm(world.map, found)) {
      hits++;
      expect(found.checksum == page[0], "the checksum of another version");
      expect(version_of(page, block) >= least, "a stale read from memory");
      return;
    }
  }
  bool is_in_ring =
    sio_is_queued(world.map, INODE, (uint64_t)block) && sio_read_queued(world.map, INODE, (uint64_t)block, page);
  expect((is_in_ring ? version_of(page, block) : world.stored[block]) >= least, "a stale read through FUSE");
  lock();
  cache(block);
  unlock();
}
static void run_backend(void) {
  int block = world.current;
  for (int version = 1; version <= VERSIONS; version++) {
    uint8_t page[SIO_PAGE];
    memset(page, version * BACKENDS + block, SIO_PAGE);
    memcpy(world.earlier[block][version], world.returned, sizeof world.returned);
    if (sio_enqueue(world.map, INODE, (uint64_t)block, page)) {
      queued++;
    } else {
      lock();
      if (bug != WRITE_WITHOUT_DRAINING) drain();
      apply(block, page);
      unlock();
    }
    world.returned[block] = version;
    while (below(3) > 0) read_block((int)below(BACKENDS));
    while (world.has_appends && below(6) > 0) append_block();
  }
  world.is_done[block] = true, world.running--;
}
static void run_mount(void) {
  for (bool is_last = false; !is_last; yield()) {
    is_last = world.running == 0;
    lock();
    drain();
    if (world.has_appends && below(4) == 0) revoke_grant();
    unlock();
  }
  world.is_done[BACKENDS] = true;
}

static void prepare(int process) {
  static char stacks[BACKENDS + 1][64 << 10];
  getcontext(&contexts[process]);
  contexts[process].uc_stack = (stack_t){.ss_sp = stacks[process], .ss_size = sizeof stacks[process]};
  contexts[process].uc_link = &scheduler;
  makecontext(&contexts[process], process < BACKENDS ? run_backend : run_mount, 0);
}
// Returns the violation that a seed leads to, or NULL.
static const char *run(uint64_t seed) {
  memset(&world, 0, sizeof world);
  memset(world.frame_blocks, -1, sizeof world.frame_blocks);
  world.has_appends = seed % 2, world.random.state = seed / 2, world.running = BACKENDS, world.lock_owner = -1;
  world.map = (sio_map){calloc(1, sio_size(FRAMES)), FRAMES};
  sio_initialize(world.map);
  for (int i = 0; i <= BACKENDS; i++) prepare(i);
  uint64_t resumes[BACKENDS + 1] = {0};
  for (uint64_t time = 0; !world.is_done[BACKENDS] && world.violation == NULL; time++) {
    if (time == SWITCHES_MAX) world.violation = "a stall";
    int next = world.current = (int)below(BACKENDS + 1);
    if (world.is_done[next] || time < resumes[next]) continue;
    if (next < BACKENDS && next != world.lock_owner && below(1000) == 0) {
      world.is_done[next] = true, world.running--, kills++;
    } else if (below(20) == 0) {
      resumes[next] = time + below(150);
    } else {
      swapcontext(&scheduler, &contexts[next]);
    }
  }
  free(world.map.start);
  return world.violation;
}

int probe_shared_model(uint64_t seeds) {
  for (uint64_t seed = 0; seed < seeds; seed++) {
    if (run(seed) != NULL) return printf("FAILED: seed %lu has %s\n", seed, world.violation), 1;
  }
  printf("%lu reads from memory, %lu queued writes, %lu skipped tickets, %lu kills\n", hits, queued, skipped, kills);
  CHECK(hits > 0 && queued > 0 && skipped > 0 && kills > 0 && appends > 0);
  for (bug = NO_BUG + 1; bug < BUG_COUNT; bug++) {
    uint64_t seed = 0;
    while (seed < seeds && run(seed) == NULL) seed++;
    if (seed == seeds) return printf("FAILED: planted bug %d was not found\n", bug), 1;
    printf("planted bug %d: seed %lu has %s\n", bug, seed, world.violation);
  }
  return 0;
}
