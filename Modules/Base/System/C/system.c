#define _GNU_SOURCE
#include "borealis_system.h"
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>
#if defined(__linux__)
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#endif
#ifdef __GLIBC__
#include <malloc.h>
#endif

#if defined(__x86_64__)
#include <immintrin.h>
#elif defined(__aarch64__)
#include <arm_acle.h>
#if defined(__linux__)
#include <sys/auxv.h>
#endif
#endif

static uint32_t table[8][256];
static int hardware;
#if defined(__x86_64__)
static void prepare_folding(void);
#endif
static pthread_once_t once = PTHREAD_ONCE_INIT;

static void prepare_zeros(uint32_t zeros[4][256], size_t length);
// Tables that advance a checksum over `long_part` or `short_part` zero bytes.
static uint32_t long_zeros[4][256], short_zeros[4][256];
enum { long_part = 1024, short_part = 128 };

static void prepare(void) {
  prepare_zeros(long_zeros, long_part);
  prepare_zeros(short_zeros, short_part);
  for (uint32_t i = 0; i < 256; i++) {
    uint32_t c = i;
    for (int k = 0; k < 8; k++) c = (c >> 1) ^ (0x82F63B78u & (0u - (c & 1u)));
    table[0][i] = c;
  }
  for (uint32_t i = 0; i < 256; i++)
    for (int t = 1; t < 8; t++) table[t][i] = (table[t - 1][i] >> 8) ^ table[0][table[t - 1][i] & 0xff];
#if defined(__x86_64__)
  hardware = __builtin_cpu_supports("sse4.2") != 0;
  prepare_folding();
#elif defined(__aarch64__) && defined(__linux__)
  hardware = (getauxval(AT_HWCAP) & (1 << 7)) != 0;
#elif defined(__aarch64__)
  hardware = 1;
#endif
}

uint32_t borealis_crc32c_table(uint32_t seed, const void *bytes, size_t length) {
  pthread_once(&once, prepare);
  const uint8_t *p = bytes;
  uint32_t c = ~seed;
  while (length >= 8) {
    uint32_t lo, hi;
    memcpy(&lo, p, 4);
    memcpy(&hi, p + 4, 4);
    lo ^= c;
    c = table[7][lo & 0xff] ^ table[6][(lo >> 8) & 0xff] ^ table[5][(lo >> 16) & 0xff] ^ table[4][lo >> 24] ^
        table[3][hi & 0xff] ^ table[2][(hi >> 8) & 0xff] ^ table[1][(hi >> 16) & 0xff] ^ table[0][hi >> 24];
    p += 8;
    length -= 8;
  }
  while (length--) c = (c >> 8) ^ table[0][(c ^ *p++) & 0xff];
  return ~c;
}

// The CRC instruction has a latency of three cycles, but one can start in every cycle. Computing three parts of a block
// in parallel therefore takes a third of the time. To combine them, a part's checksum is advanced over as many zero
// bytes as follow it, which is a multiplication by a matrix over GF(2) (M. Adler, crc32c.c).
static uint32_t matrix_times(const uint32_t *matrix, uint32_t vector) {
  uint32_t sum = 0;
  for (; vector; vector >>= 1, matrix++)
    if (vector & 1) sum ^= *matrix;
  return sum;
}
// Builds the tables that advance a checksum over `length` zero bytes; `length` is a power of two.
static void prepare_zeros(uint32_t zeros[4][256], size_t length) {
  uint32_t matrix[32], square[32];
  // This is the matrix for one zero bit. Each squaring doubles the number of bits.
  matrix[0] = 0x82F63B78u;
  for (int i = 1; i < 32; i++) matrix[i] = 1u << (i - 1);
  for (size_t bits = 1; bits < length * 8; bits *= 2) {
    for (int i = 0; i < 32; i++) square[i] = matrix_times(matrix, matrix[i]);
    memcpy(matrix, square, sizeof matrix);
  }
  for (uint32_t i = 0; i < 256; i++)
    for (int t = 0; t < 4; t++) zeros[t][i] = matrix_times(matrix, i << (8 * t));
}
static inline uint32_t shifted(uint32_t zeros[4][256], uint32_t c) {
  return zeros[0][c & 0xff] ^ zeros[1][(c >> 8) & 0xff] ^ zeros[2][(c >> 16) & 0xff] ^ zeros[3][c >> 24];
}

#if defined(__x86_64__)
#define CRC_TARGET __attribute__((target("sse4.2,crc32")))
#define CRC_8(c, v) ((uint32_t)_mm_crc32_u64((c), (v)))
#define CRC_1(c, v) _mm_crc32_u8((c), (v))
#elif defined(__aarch64__)
#define CRC_TARGET __attribute__((target("+crc")))
#define CRC_8(c, v) __crc32cd((c), (v))
#define CRC_1(c, v) __crc32cb((c), (v))
#endif

#if defined(CRC_TARGET)
CRC_TARGET static inline uint64_t word(const uint8_t *p) {
  uint64_t v;
  memcpy(&v, p, 8);
  return v;
}
CRC_TARGET static inline uint32_t crc_three_parts(uint32_t c, const uint8_t *p, size_t part, uint32_t zeros[4][256]) {
  uint32_t c1 = 0, c2 = 0;
  for (size_t i = 0; i < part; i += 8) {
    c = CRC_8(c, word(p + i));
    c1 = CRC_8(c1, word(p + i + part));
    c2 = CRC_8(c2, word(p + i + 2 * part));
  }
  return shifted(zeros, shifted(zeros, c) ^ c1) ^ c2;
}
CRC_TARGET static uint32_t crc_hardware(uint32_t seed, const void *bytes, size_t length) {
  const uint8_t *p = bytes;
  uint32_t c = ~seed;
  for (; length >= 3 * long_part; p += 3 * long_part, length -= 3 * long_part) c = crc_three_parts(c, p, long_part, long_zeros);
  for (; length >= 3 * short_part; p += 3 * short_part, length -= 3 * short_part)
    c = crc_three_parts(c, p, short_part, short_zeros);
  for (; length >= 8; p += 8, length -= 8) c = CRC_8(c, word(p));
  while (length--) c = CRC_1(c, *p++);
  return ~c;
}
#else
static uint32_t crc_hardware(uint32_t seed, const void *bytes, size_t length) {
  return borealis_crc32c_table(seed, bytes, length);
}
#endif

#if defined(__x86_64__)
// With AVX-512, carry-less multiplication is several times as fast as the CRC instruction. It *folds* 16 bytes onto
// those that are a fixed distance ahead, without changing the checksum of the whole (V. Gopal et al., "Fast CRC
// Computation for Generic Polynomials Using PCLMULQDQ Instruction").
#define FOLD_TARGET __attribute__((target("sse4.2,crc32,avx512f,vpclmulqdq")))
enum { vector_bytes = 64, fold_bytes = 4 * vector_bytes };
static int can_fold;
// The factors of the two halves of 16 bytes, for distances of `fold_bytes` and `vector_bytes`.
static uint64_t far_factors[2], near_factors[2];

// Returns x^exponent modulo the CRC's polynomial, with reflected bits.
static uint32_t power_of_x(int exponent) {
  uint32_t c = 1u << 31;
  while (exponent--) c = (c >> 1) ^ (0x82F63B78u & (0u - (c & 1u)));
  return c;
}
static void prepare_folding(void) {
  can_fold = hardware && __builtin_cpu_supports("avx512f") && __builtin_cpu_supports("vpclmulqdq");
  for (int half = 0; half < 2; half++) {
    far_factors[half] = power_of_x(8 * fold_bytes + 31 - 64 * half);
    near_factors[half] = power_of_x(8 * vector_bytes + 31 - 64 * half);
  }
}
FOLD_TARGET static inline __m512i fold(__m512i from, const uint64_t factors[2], __m512i onto) {
  const __m512i both = _mm512_broadcast_i32x4(_mm_loadu_si128((const void *)factors));
  enum { xor_of_three = 0x96 };
  return _mm512_ternarylogic_epi64(
      _mm512_clmulepi64_epi128(from, both, 0x00), _mm512_clmulepi64_epi128(from, both, 0x11), onto, xor_of_three);
}
// `length` is at least `fold_bytes`.
FOLD_TARGET static uint32_t crc_folding(uint32_t seed, const uint8_t *p, size_t length) {
  __m512i a = _mm512_xor_si512(_mm512_loadu_si512(p), _mm512_maskz_set1_epi32(1, (int)~seed));
  __m512i b = _mm512_loadu_si512(p + 64), c = _mm512_loadu_si512(p + 128), d = _mm512_loadu_si512(p + 192);
  for (p += fold_bytes, length -= fold_bytes; length >= fold_bytes; p += fold_bytes, length -= fold_bytes) {
    a = fold(a, far_factors, _mm512_loadu_si512(p));
    b = fold(b, far_factors, _mm512_loadu_si512(p + 64));
    c = fold(c, far_factors, _mm512_loadu_si512(p + 128));
    d = fold(d, far_factors, _mm512_loadu_si512(p + 192));
  }
  d = fold(fold(fold(a, near_factors, b), near_factors, c), near_factors, d);
  for (; length >= vector_bytes; p += vector_bytes, length -= vector_bytes)
    d = fold(d, near_factors, _mm512_loadu_si512(p));
  uint8_t folded[vector_bytes];
  _mm512_storeu_si512(folded, d);
  return crc_hardware(crc_hardware(UINT32_MAX, folded, vector_bytes), p, length);
}
#endif

uint32_t borealis_crc32c(uint32_t seed, const void *bytes, size_t length) {
  pthread_once(&once, prepare);
#if defined(__x86_64__)
  if (can_fold && length >= 2 * fold_bytes) return crc_folding(seed, bytes, length);
#endif
  return hardware ? crc_hardware(seed, bytes, length) : borealis_crc32c_table(seed, bytes, length);
}

int borealis_punch_hole(int descriptor, int64_t offset, int64_t length) {
#if defined(__linux__)
  return fallocate(descriptor, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, length);
#else
  (void)descriptor; (void)offset; (void)length;
  errno = ENOTSUP;
  return -1;
#endif
}

int borealis_sync(int descriptor) {
#if defined(__APPLE__)
  // On macOS, fsync leaves the data in the disk's cache. It is used only on file systems that lack the full flush.
  if (fcntl(descriptor, F_FULLFSYNC) == 0) return 0;
  if (errno != ENOTSUP && errno != ENOTTY && errno != EINVAL) return -1;
#endif
  return fsync(descriptor);
}

int borealis_data_sync(int descriptor) {
#if defined(__linux__)
  return fdatasync(descriptor);
#else
  return borealis_sync(descriptor);
#endif
}

int borealis_ext4_has_journal(int descriptor) {
#if defined(__linux__)
  struct statfs system;
  struct stat status;
  if (fstatfs(descriptor, &system) != 0 || system.f_type != EXT4_SUPER_MAGIC) return -1;
  if (fstat(descriptor, &status) != 0) return -1;
  char device[1024], path[sizeof device + 64];
  snprintf(path, sizeof path, "/sys/dev/block/%u:%u", major(status.st_dev), minor(status.st_dev));
  ssize_t length = readlink(path, device, sizeof device - 1);
  if (length <= 0) return -1;
  device[length] = 0;
  const char *name = strrchr(device, '/');
  if (!name) return -1;
  snprintf(path, sizeof path, "/sys/fs/ext4%s/journal_task", name);
  FILE *task = fopen(path, "re");
  if (!task) return -1;
  // The file contains the ID of the journal's thread, or "<none>".
  int first = fgetc(task);
  fclose(task);
  return first == EOF ? -1 : first != '<';
#else
  (void)descriptor;
  return -1;
#endif
}

int borealis_is_linux(unsigned version, unsigned patch_level) {
#if defined(__linux__)
  struct utsname system;
  unsigned found_version, found_level;
  if (uname(&system) != 0 || sscanf(system.release, "%u.%u", &found_version, &found_level) != 2) return 0;
  return found_version > version || (found_version == version && found_level >= patch_level);
#else
  (void)version; (void)patch_level;
  return 0;
#endif
}

#if defined(__linux__)
// The kernel's struct statx. Headers from before Linux 6.1 lack its alignment fields and the flag STATX_DIOALIGN.
struct direct_status {
  uint32_t mask, others[37], memory_alignment, offset_alignment;
  uint64_t spare[12];
};
_Static_assert(offsetof(struct direct_status, offset_alignment) == 0x9c, "as in uapi/linux/stat.h");
_Static_assert(sizeof(struct direct_status) == 0x100, "as in uapi/linux/stat.h");
enum { direct_alignments = 0x2000 };
#endif

uint32_t borealis_direct_alignment(int descriptor) {
#if defined(__linux__) && defined(SYS_statx)
  struct direct_status status = {0};
  if (syscall(SYS_statx, descriptor, "", AT_EMPTY_PATH, direct_alignments, &status) != 0) return 0;
  return status.mask & direct_alignments ? status.offset_alignment : 0;
#else
  (void)descriptor;
  return 0;
#endif
}

int64_t borealis_next_written(int descriptor, int64_t *start) {
#if defined(__linux__)
  struct stat status;
  if (fstat(descriptor, &status) != 0) return -1;
  uint64_t size = (uint64_t)status.st_size, at = (uint64_t)*start;
  enum { extents = 64 };
  union {
    struct fiemap map;
    char buffer[sizeof(struct fiemap) + extents * sizeof(struct fiemap_extent)];
  } answer;
  while (at < size) {
    memset(&answer, 0, sizeof answer);
    answer.map.fm_start = at;
    answer.map.fm_length = size - at;
    answer.map.fm_flags = FIEMAP_FLAG_SYNC;
    answer.map.fm_extent_count = extents;
    if (ioctl(descriptor, FS_IOC_FIEMAP, &answer.map) != 0) return -1;
    if (answer.map.fm_mapped_extents == 0) break;
    for (uint32_t i = 0; i < answer.map.fm_mapped_extents; i++) {
      const struct fiemap_extent *extent = &answer.map.fm_extents[i];
      const uint32_t unwritten = FIEMAP_EXTENT_UNWRITTEN | FIEMAP_EXTENT_DELALLOC | FIEMAP_EXTENT_UNKNOWN;
      const uint64_t end = extent->fe_logical + extent->fe_length;
      if (extent->fe_logical > at || extent->fe_flags & unwritten) {
        if (at > (uint64_t)*start) return (int64_t)at;
        *start = (int64_t)(extent->fe_flags & unwritten ? end : extent->fe_logical);
      }
      at = end;
    }
  }
  if (at == (uint64_t)*start || (uint64_t)*start >= size) return *start = (int64_t)size;
  return (int64_t)(at < size ? at : size);
#else
  (void)descriptor; (void)start;
  errno = ENOTSUP;
  return -1;
#endif
}

borealis_deliveries *borealis_thread_deliveries(void) {
  static _Thread_local borealis_deliveries deliveries;
  return &deliveries;
}

int64_t borealis_read_cached(int descriptor, void *bytes, size_t length, int64_t offset) {
#if defined(__linux__) && defined(RWF_NOWAIT)
  struct iovec piece = {.iov_base = bytes, .iov_len = length};
  return preadv2(descriptor, &piece, 1, offset, RWF_NOWAIT);
#else
  (void)descriptor; (void)bytes; (void)length; (void)offset;
  errno = EOPNOTSUPP;
  return -1;
#endif
}

void borealis_advise_random(int descriptor) {
#if defined(__linux__)
  (void)posix_fadvise(descriptor, 0, 0, POSIX_FADV_RANDOM);
#else
  (void)descriptor;
#endif
}

void borealis_prefetch(int descriptor, int64_t offset, int64_t length) {
#if defined(__linux__)
  (void)posix_fadvise(descriptor, offset, length, POSIX_FADV_WILLNEED);
#else
  (void)descriptor; (void)offset; (void)length;
#endif
}

void borealis_write_back(int descriptor) {
#if defined(__linux__)
  (void)sync_file_range(descriptor, 0, 0, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
#else
  (void)descriptor;
#endif
}

uint64_t borealis_file_size_limit(void) {
  struct rlimit limit;
  return getrlimit(RLIMIT_FSIZE, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY ? limit.rlim_cur : UINT64_MAX;
}

int borealis_is_in_memory(int descriptor) {
#if defined(__linux__)
  struct statfs system;
  return fstatfs(descriptor, &system) == 0 && system.f_type == TMPFS_MAGIC;
#else
  (void)descriptor;
  return 0;
#endif
}

int borealis_preallocate(int descriptor, int64_t offset, int64_t length) {
#if defined(__linux__)
  return posix_fallocate(descriptor, offset, length);
#else
  (void)descriptor; (void)offset; (void)length;
  return 0;
#endif
}

int borealis_leave_descriptors(void) {
#if defined(__linux__) && defined(SYS_close_range)
  const unsigned unshare = 1u << 1;  // CLOSE_RANGE_UNSHARE
  return (int)syscall(SYS_close_range, 3u, ~0u, unshare);
#else
  errno = ENOSYS;
  return -1;
#endif
}

void borealis_give_back_memory(void) {
#ifdef __GLIBC__
  malloc_trim(0);
#endif
}

void borealis_set_heap_thresholds(int mapping_bytes, int trim_bytes) {
#ifdef __GLIBC__
  mallopt(M_MMAP_THRESHOLD, mapping_bytes);
  mallopt(M_TRIM_THRESHOLD, trim_bytes);
#else
  (void)mapping_bytes; (void)trim_bytes;
#endif
}

uint64_t borealis_resident_bytes(void) {
#if defined(__linux__)
  FILE *f = fopen("/proc/self/statm", "r");
  if (!f) return 0;
  unsigned long long size = 0, resident = 0;
  int n = fscanf(f, "%llu %llu", &size, &resident);
  fclose(f);
  return n == 2 ? (uint64_t)resident * (uint64_t)sysconf(_SC_PAGESIZE) : 0;
#else
  return 0;
#endif
}

void borealis_name_thread(const char *name) {
#if defined(__linux__)
  char short_name[16];
  snprintf(short_name, sizeof short_name, "%s", name);
  pthread_setname_np(pthread_self(), short_name);
#elif defined(__APPLE__)
  pthread_setname_np(name);
#else
  (void)name;
#endif
}

int32_t borealis_thread_number(void) {
#ifdef __linux__
  return (int32_t)syscall(SYS_gettid);
#else
  return 0;
#endif
}

int borealis_set_processor(int32_t thread, int32_t which) {
#ifdef __linux__
  cpu_set_t all, one;
  if (sched_getaffinity(getpid(), sizeof all, &all) != 0) return -1;
  if (which < 0) return sched_setaffinity(thread, sizeof all, &all);
  CPU_ZERO(&one);
  int left = which % CPU_COUNT(&all);
  for (int i = CPU_SETSIZE - 1; i >= 0; i--) {
    if (!CPU_ISSET(i, &all) || left-- > 0) continue;
    CPU_SET(i, &one);
    return sched_setaffinity(thread, sizeof one, &one);
  }
  errno = EINVAL;
  return -1;
#else
  (void)thread, (void)which;
  return 0;
#endif
}

int borealis_schedule_as_batch(void) {
#ifdef __linux__
  struct sched_param parameters = {.sched_priority = 0};
  return pthread_setschedparam(pthread_self(), SCHED_BATCH, &parameters);
#else
  return ENOTSUP;
#endif
}
