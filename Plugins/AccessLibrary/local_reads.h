// The part of file_io.c that reads the file of the writer's local cache. Modules/Storage/LocalCache.md describes it.
#ifndef BOREALIS_LOCAL_READS_H
#define BOREALIS_LOCAL_READS_H

// One read in `PROMOTION_INTERVAL` is left to the mount. A scan is recognized after `SCAN_READS` ascending reads with
// gaps of less than `SCAN_STEP` pages, and is then prefetched in steps of that size, for `SCAN_STEPS` steps ahead.
enum { PROMOTION_INTERVAL = 128, SCANS = 8, SCAN_READS = 4, SCAN_STEP = 64, SCAN_STEPS = 3 };
static lc_map local;

static uint64_t monotonic_time(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}
static bool is_local(uint64_t object, uint64_t block) { return lc_find(local, object, block, &(lc_found){0}); }
// Returns true for a small random part of the reads, so that the pages that are read most reach the buffer pool.
static bool is_promoted(void) { return local.start != NULL && sio_hash(0, monotonic_time()) % PROMOTION_INTERVAL == 0; }

// Asks the kernel to read a page of the local cache, or returns false if the cache does not have it.
static bool prefetch_local(uint64_t object, uint64_t block) {
  lc_found found;
  return lc_find(local, object, block, &found) &&
         NEXT(posix_fadvise)(LOCAL_FILE, (off_t)lc_offset(found), SIO_PAGE, POSIX_FADV_WILLNEED) == 0;
}
// Prefetches for sequential scans, which the kernel cannot do because the chunks of a file are in no order.
static void follow_scan(uint64_t object, uint64_t block) {
  static __thread struct { uint64_t object, block, reads, next_step; } scans[SCANS];
  __typeof__(&scans[0]) scan = &scans[object % SCANS];
  if (scan->object != object || block - scan->block >= SCAN_STEP) scan->reads = scan->next_step = 0;
  else if (block > scan->block) scan->reads++;
  scan->object = object, scan->block = block;
  if (scan->reads < SCAN_READS) return;
  // A short run, as in an index scan of correlated rows, prefetches only its current step.
  uint64_t step = block / SCAN_STEP, last = step + (scan->reads < SCAN_STEP / 4 ? 0 : SCAN_STEPS);
  for (step = step < scan->next_step ? scan->next_step : step; step <= last; scan->next_step = ++step) {
    lc_found found;
    if (!lc_find_chunk(local, object, step * SCAN_STEP, &found)) continue;
    NEXT(posix_fadvise)(LOCAL_FILE, (off_t)lc_offset(found), SCAN_STEP * SIO_PAGE, POSIX_FADV_WILLNEED);
  }
}

// Copies a page from the local cache, and returns whether the copy is the version that was published.
static bool read_local(uint64_t object, uint64_t block, void *page) {
  lc_found found;
  if (!lc_find(local, object, block, &found)) return false;
  int saved = errno;
  uint64_t start = monotonic_time();
  follow_scan(object, block);
  bool is_read = NEXT(pread)(LOCAL_FILE, page, SIO_PAGE, (off_t)lc_offset(found)) == SIO_PAGE;
  errno = saved;
  if (!is_read || !lc_confirm(local, found) || page_checksum(page) != found.checksum) return false;
  lc_count(local, found, monotonic_time() - start);
  return true;
}

#endif
