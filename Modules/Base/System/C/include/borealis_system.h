#ifndef BOREALIS_SYSTEM_H
#define BOREALIS_SYSTEM_H
#include <stddef.h>
#include <stdint.h>

/// CRC32C (Castagnoli, RFC 3720 appendix B.4) of `length` bytes, continuing from `seed` (0 to begin).
/// Uses the processor's instruction where it has one (SSE 4.2, ARMv8 CRC), a table otherwise.
uint32_t borealis_crc32c(uint32_t seed, const void *bytes, size_t length);

/// The same by table alone: the oracle for tests.
uint32_t borealis_crc32c_table(uint32_t seed, const void *bytes, size_t length);

/// 1 when `borealis_crc32c` uses a hardware instruction on this machine.
int borealis_crc32c_is_hardware(void);

/// Gives a range of an open file back to the file system (hole punching). 0, or -1 with errno.
int borealis_punch_hole(int descriptor, int64_t offset, int64_t length);

/// Reads what the page cache holds of a range, and never waits for the device. The number of bytes, or -1 with errno:
/// EAGAIN where the first one is not there, EOPNOTSUPP where the system or the file system has no such reads.
int64_t borealis_read_cached(int descriptor, void *bytes, size_t length, int64_t offset);

/// 1 where an open file is on a file system that lives in memory (Linux: tmpfs).
int borealis_is_in_memory(int descriptor);

/// Flushes a file's data and the metadata needed to read it back. 0, or -1 with errno.
int borealis_data_sync(int descriptor);

/// Whether the ext4 file system of an open file has a journal: 1 or 0; -1 where that is not known, and on all others.
int borealis_ext4_has_journal(int descriptor);

/// 1 on Linux of this version or a later one.
int borealis_is_linux(unsigned version, unsigned patch_level);

/// What the offsets of writes around the page cache into an open file must be multiples of, in bytes. 0 where all its
/// writes go through the page cache, and where the system does not tell (Linux before 6.1).
uint32_t borealis_direct_alignment(int descriptor);

/// Finds the first run of written blocks of an open file from `*start` on, and gives its end; `*start` becomes its
/// beginning. Both are the end of the file where there is none. -1 with errno.
///
/// By the file system's own map: SEEK_HOLE takes allocated blocks for written ones once they have been read.
int64_t borealis_next_written(int descriptor, int64_t *start);

/// What a thread has under way of messages that are delivered by calls.
typedef struct {
  /// Deliveries within deliveries.
  int32_t depth;
  /// What the innermost one has to deliver afterwards; NULL where there is none.
  void *postponed;
} borealis_deliveries;

/// Those of the calling thread.
borealis_deliveries *borealis_thread_deliveries(void);

/// Reserves space for a range of an open file without changing its contents. 0, or an errno value.
int borealis_preallocate(int descriptor, int64_t offset, int64_t length);

/// Has the calling thread never preempt the one that wakes it (Linux: SCHED_BATCH). 0, or an errno value.
int borealis_schedule_as_batch(void);

/// Gives the calling thread a name, which tools show; Linux keeps the first 15 bytes.
void borealis_name_thread(const char *name);

/// Number of the calling thread, as the system's tools show it; 0 where it has none.
int32_t borealis_thread_number(void);

/// Has a thread, of this process or another one (0: the caller), run on one processor: the same for the same `which`, of those that this
/// process may use; or on all of them (-1). Linux only; elsewhere nothing happens. 0, or -1 with errno.
int borealis_set_processor(int32_t thread, int32_t which);

/// Gives the calling thread a table of descriptors of its own, with only the standard streams. 0, or -1 with errno.
int borealis_leave_descriptors(void);

/// Gives the system back what was freed on the heap and is still held. With glibc only; elsewhere nothing happens.
void borealis_give_back_memory(void);

/// Resident set size of this process in bytes; 0 where it is not known.
uint64_t borealis_resident_bytes(void);

#endif
