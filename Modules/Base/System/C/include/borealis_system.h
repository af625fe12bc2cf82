#ifndef BOREALIS_SYSTEM_H
#define BOREALIS_SYSTEM_H
#include <stddef.h>
#include <stdint.h>

/// Returns the CRC32C (Castagnoli, RFC 3720 appendix B.4) of `length` bytes, continuing from `seed` (0 to begin). It
/// uses the processor's instruction if there is one (SSE 4.2, ARMv8 CRC), and otherwise a table.
uint32_t borealis_crc32c(uint32_t seed, const void *bytes, size_t length);

/// Computes the same checksum with the table only, so that tests can compare the two implementations.
uint32_t borealis_crc32c_table(uint32_t seed, const void *bytes, size_t length);

/// Deallocates a range of an open file without changing its size. Returns 0, or -1 with errno.
int borealis_punch_hole(int descriptor, int64_t offset, int64_t length);

/// Reads a range from the kernel's page cache without waiting for the device. Returns the number of bytes, or -1 with
/// errno: EAGAIN if the first byte is not cached, or EOPNOTSUPP if such reads are not supported.
int64_t borealis_read_cached(int descriptor, void *bytes, size_t length, int64_t offset);

/// Turns the kernel's read-ahead off for an open file (Linux only).
void borealis_advise_random(int descriptor);

/// Starts to read a range into the kernel's page cache (Linux only).
void borealis_prefetch(int descriptor, int64_t offset, int64_t length);

/// Waits until the device has received a file's dirty pages, which does not make them durable (Linux only).
void borealis_write_back(int descriptor);

/// Returns the size beyond which a write to a file raises SIGXFSZ, or UINT64_MAX.
uint64_t borealis_file_size_limit(void);

/// Returns 1 if an open file is on tmpfs (Linux only).
int borealis_is_in_memory(int descriptor);

/// Flushes a file or a directory to the disk, including the disk's own cache. Returns 0, or -1 with errno.
int borealis_sync(int descriptor);

/// Flushes a file's data and the metadata that is needed to read it. Returns 0, or -1 with errno.
int borealis_data_sync(int descriptor);

/// Returns 1 if a file is on ext4 with a journal, 0 on ext4 without one, and -1 if unknown or not on ext4.
int borealis_ext4_has_journal(int descriptor);

/// Returns 1 if the kernel is Linux of this version or a later one.
int borealis_is_linux(unsigned version, unsigned patch_level);

/// Returns the alignment in bytes that direct I/O requires for offsets in an open file. The result is 0 if the file
/// does not support direct I/O, or if the kernel does not report the alignment (Linux before 6.1).
uint32_t borealis_direct_alignment(int descriptor);

/// Finds the first range of written blocks at or after `*start`, stores its beginning there, and returns its end. If
/// there is no such range, both are the size of the file. Returns -1 with errno after an error.
///
/// It uses FIEMAP, because SEEK_HOLE reports preallocated blocks as written once they have been read.
int64_t borealis_next_written(int descriptor, int64_t *start);

/// The per-thread state of `InProcessTransport`, which delivers a message by calling its receiver. A receiver may send
/// messages itself, so deliveries nest, and their depth is limited to protect the stack.
typedef struct {
  /// The number of nested deliveries in progress.
  int32_t depth;
  /// At the depth limit, the messages to deliver after the current receiver returns; otherwise NULL.
  void *postponed;
} borealis_deliveries;

/// Returns the state of the calling thread.
borealis_deliveries *borealis_thread_deliveries(void);

/// Reserves space for a range of an open file without changing its contents. Returns 0 or an errno value.
int borealis_preallocate(int descriptor, int64_t offset, int64_t length);

/// Keeps the calling thread from preempting the thread that wakes it (SCHED_BATCH). Returns 0 or an errno value.
int borealis_schedule_as_batch(void);

/// Gives the calling thread a name, which tools show; Linux keeps the first 15 bytes.
void borealis_name_thread(const char *name);

/// Returns the kernel's ID of the calling thread, or 0 on systems other than Linux.
int32_t borealis_thread_number(void);

/// Pins a thread of any process to one processor; the thread 0 is the caller. `which`, modulo their number, selects one
/// of the processors that this process may use, and -1 allows all of them. Returns 0, or -1 with errno. It does nothing
/// on systems other than Linux.
int borealis_set_processor(int32_t thread, int32_t which);

/// Gives the calling thread its own descriptor table, with only the standard streams. Returns 0, or -1 with errno.
int borealis_leave_descriptors(void);

/// Returns free heap memory to the operating system; it does nothing without glibc.
void borealis_give_back_memory(void);

/// Sets the block size from which `malloc` uses a separate mapping, and the free space at the end of an arena from
/// which `free` returns it to the operating system; it does nothing without glibc.
void borealis_set_heap_thresholds(int mapping_bytes, int trim_bytes);

/// Returns the resident set size of this process in bytes, or 0 if it is unknown.
uint64_t borealis_resident_bytes(void);

#endif
