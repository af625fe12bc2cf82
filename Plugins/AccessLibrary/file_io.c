// Serves a PostgreSQL writer's reads, overwrites and appends of pages from memory that it shares with its mount.
// Plugins/FileSystemMounter/SharedIO.md describes the protocol.
//
// Each function either completes the whole call or passes it to the C library, which is always correct. Nothing is
// remembered about descriptors, so it does not matter how the server opens, duplicates and closes them.
#undef _FORTIFY_SOURCE
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>

#include "../FileSystemMounter/FUSE/C/local_cache.h"
#include "../FileSystemMounter/FUSE/C/shared_io.h"
#include "page_checksum.h"

// The descriptors that the server inherits, and the size above which a write is one FUSE request.
enum { CONTROL_FILE = 3, FRAMES_FILE = 4, LOCAL_INDEX_FILE = 5, LOCAL_FILE = 6, WRITE_PAGES_MAX = 16 };
static sio_map shared;

// Returns the C library's function. Other libraries can call it before this library's constructors have run.
#define NEXT(name) ({ \
  static void *known; \
  void *next = __atomic_load_n(&known, __ATOMIC_RELAXED); \
  if (next == NULL) __atomic_store_n(&known, next = dlsym(RTLD_NEXT, #name), __ATOMIC_RELAXED); \
  (__typeof__(&name))next; \
})

#include "local_reads.h"

// Maps and closes the inherited `index` of the pages in the descriptor `pages`, if `variable` announces them.
static void *map_index(const char *variable, int index, int pages, size_t *size) {
  if (getenv(variable) == NULL) return NULL;
  // The programs that the server runs use FUSE.
  unsetenv(variable);
  struct stat status;
  if (fcntl(pages, F_SETFD, FD_CLOEXEC) != 0 || fstat(index, &status) != 0) return NULL;
  *size = (size_t)status.st_size;
  void *start = mmap(NULL, *size, PROT_READ | PROT_WRITE, MAP_SHARED, index, 0);
  close(index);
  if (start == MAP_FAILED) return NULL;
  madvise(start, *size, MADV_DONTDUMP);
  return start;
}
__attribute__((constructor)) static void attach(void) {
  size_t size;
  sio_header *header = map_index("BOREALIS_HAS_SHARED_MEMORY", CONTROL_FILE, FRAMES_FILE, &size);
  if (header != NULL && header->version == SIO_VERSION && sio_size(header->frame_count) == size) {
    shared = (sio_map){header, header->frame_count};
  }
  lc_header *index = map_index("BOREALIS_HAS_LOCAL_CACHE", LOCAL_INDEX_FILE, LOCAL_FILE, &size);
  if (index != NULL && index->version == LC_VERSION && lc_size(index->chunk_count) == size) {
    local = (lc_map){index, index->chunk_count};
  }
}

struct shared_file { uint64_t inode, object, size; };

// Returns whether a descriptor refers to a shared file. This makes no FUSE request. The size that the kernel has cached
// is correct unless `append_shared` has exceeded it, because only FUSE requests change it otherwise.
static bool identify(int descriptor, struct shared_file *file) {
  if (shared.start == NULL || sio_is_closed(shared)) return false;
  struct statx status;
  int saved = errno;
  if (statx(descriptor, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO | STATX_SIZE, &status) != 0) {
    errno = saved;
    return false;
  }
  if (status.stx_dev_major != 0 || status.stx_dev_minor != SIO_LOAD(SIO_HEADER(shared)->device)) return false;
  *file = (struct shared_file){status.stx_ino, sio_object(shared, status.stx_ino), status.stx_size};
  uint64_t grown = sio_shared_blocks(shared, file->inode) * SIO_PAGE;
  if (grown > file->size) file->size = grown;
  return file->object != 0;
}

static bool is_in_memory(uint64_t object, uint64_t block) { return sio_find(shared, object, block, &(sio_found){0}); }

// Returns the total size of the buffers, or 0 if they do not lie within the file.
static size_t size_within(const struct shared_file *file, const struct iovec *parts, int count, off_t offset) {
  if (offset < 0 || (uint64_t)offset > file->size || count > IOV_MAX) return 0;
  size_t total = 0;
  for (int i = 0; i < count; i++) {
    if (parts[i].iov_len > file->size - (uint64_t)offset - total) return 0;
    total += parts[i].iov_len;
  }
  return total;
}

// Copies a whole page, and returns whether the copy is valid. If the page was damaged, the FUSE request that follows
// makes its cache drop it. The frames are not mapped, because each process would need page tables for them.
static bool copy_page(uint64_t object, uint64_t block, void *page) {
  sio_found found;
  if (!sio_find(shared, object, block, &found)) return read_local(object, block, page) && !sio_is_closed(shared);
  return NEXT(pread)(FRAMES_FILE, page, SIO_PAGE, (off_t)(found.frame * SIO_PAGE)) == SIO_PAGE &&
         sio_confirm(shared, found) && page_checksum(page) == found.checksum;
}
static bool copy_part_of_page(uint64_t object, uint64_t block, void *bytes, size_t offset, size_t size) {
  char page[SIO_PAGE];
  if (!copy_page(object, block, page)) return false;
  memcpy(bytes, page + offset, size);
  return true;
}

// Reads from the buffer pool and the local cache, or returns 0.
static size_t read_shared(int descriptor, const struct iovec *parts, int count, off_t offset) {
  struct shared_file file;
  if (!identify(descriptor, &file) || !has_crc_instruction()) return 0;
  size_t total = size_within(&file, parts, count, offset);
  if (total == 0 || fcntl(descriptor, F_GETFL) & (O_WRONLY | O_PATH)) return 0;
  // A single page is sometimes left to the mount, which moves it into the buffer pool.
  if (total == SIO_PAGE && !is_in_memory(file.object, (uint64_t)offset / SIO_PAGE) && is_promoted()) return 0;
  uint64_t at = (uint64_t)offset;
  for (int i = 0; i < count; i++) {
    for (size_t done = 0, size; done < parts[i].iov_len; done += size, at += size) {
      uint64_t block = at / SIO_PAGE, within = at % SIO_PAGE;
      size = parts[i].iov_len - done < SIO_PAGE - within ? parts[i].iov_len - done : SIO_PAGE - within;
      if (sio_is_queued(shared, file.inode, block)) return 0;
      char *target = (char *)parts[i].iov_base + done;
      if (size == SIO_PAGE ? !copy_page(file.object, block, target)
                           : !copy_part_of_page(file.object, block, target, within, size))
        return 0;
    }
  }
  return total;
}

static bool is_zeros(const char *page) { return page[0] == 0 && memcmp(page, page + 1, SIO_PAGE - 1) == 0; }

// Appends pages within the mount's grant, or returns 0. The mount has checked the free space for the whole grant. If
// the ring is full, the file has already grown, and the FUSE request fills the new pages.
static size_t append_shared(int descriptor, const struct shared_file *file, const struct iovec *parts, int count) {
  size_t total = 0;
  if (count > WRITE_PAGES_MAX) return 0;
  for (int i = 0; i < count; i++) {
    if (parts[i].iov_len % SIO_PAGE != 0 || parts[i].iov_len > WRITE_PAGES_MAX * SIO_PAGE - total) return 0;
    total += parts[i].iov_len;
  }
  uint64_t block = file->size / SIO_PAGE;
  int flags = fcntl(descriptor, F_GETFL) & (O_ACCMODE | O_APPEND | O_SYNC | O_DSYNC);
  if (total == 0 || (flags != O_RDWR && flags != O_WRONLY)) return 0;
  if (!sio_append(shared, file->inode, block, total / SIO_PAGE)) return 0;
  bool has_queued = false;
  for (int i = 0; i < count; i++) {
    for (size_t done = 0; done < parts[i].iov_len; done += SIO_PAGE, block++) {
      const char *page = (const char *)parts[i].iov_base + done;
      if (is_zeros(page)) continue;
      if (!sio_enqueue(shared, file->inode, block, page)) return 0;
      has_queued = true;
    }
  }
  return has_queued || sio_enqueue(shared, file->inode, SIO_NO_BLOCK, NULL) ? total : 0;
}

// Queues the overwrite of cached pages, or returns 0. Such a write needs no new space, so it cannot fail with ENOSPC.
// If only its first pages were queued, the FUSE request writes them again.
static size_t write_shared(int descriptor, const struct iovec *parts, int count, off_t offset) {
  struct shared_file file;
  if (offset % SIO_PAGE != 0 || !identify(descriptor, &file)) return 0;
  if ((uint64_t)offset == file.size) return append_shared(descriptor, &file, parts, count);
  size_t total = size_within(&file, parts, count, offset);
  if (total == 0 || total > WRITE_PAGES_MAX * SIO_PAGE) return 0;
  for (int i = 0; i < count; i++)
    if (parts[i].iov_len % SIO_PAGE != 0) return 0;
  uint64_t block = (uint64_t)offset / SIO_PAGE;
  for (size_t i = 0; i < total / SIO_PAGE; i++)
    if (!is_in_memory(file.object, block + i) && !is_local(file.object, block + i)) return 0;
  int flags = fcntl(descriptor, F_GETFL) & (O_ACCMODE | O_APPEND | O_SYNC | O_DSYNC);
  if (flags != O_RDWR && flags != O_WRONLY) return 0;
  for (int i = 0; i < count; i++)
    for (size_t done = 0; done < parts[i].iov_len; done += SIO_PAGE)
      if (!sio_enqueue(shared, file.inode, block++, (const char *)parts[i].iov_base + done)) return 0;
  return total;
}

ssize_t pread(int descriptor, void *bytes, size_t size, off_t offset) {
  size_t done = read_shared(descriptor, &(struct iovec){bytes, size}, 1, offset);
  return done > 0 ? (ssize_t)done : NEXT(pread)(descriptor, bytes, size, offset);
}
ssize_t preadv(int descriptor, const struct iovec *parts, int count, off_t offset) {
  size_t done = read_shared(descriptor, parts, count, offset);
  return done > 0 ? (ssize_t)done : NEXT(preadv)(descriptor, parts, count, offset);
}
ssize_t pwrite(int descriptor, const void *bytes, size_t size, off_t offset) {
  size_t done = write_shared(descriptor, &(struct iovec){(void *)bytes, size}, 1, offset);
  return done > 0 ? (ssize_t)done : NEXT(pwrite)(descriptor, bytes, size, offset);
}
ssize_t pwritev(int descriptor, const struct iovec *parts, int count, off_t offset) {
  size_t done = write_shared(descriptor, parts, count, offset);
  return done > 0 ? (ssize_t)done : NEXT(pwritev)(descriptor, parts, count, offset);
}

// After each write, the kernel would ask the mount for the size again.
off_t lseek(int descriptor, off_t offset, int whence) {
  struct shared_file file;
  if (whence == SEEK_END && offset == 0 && identify(descriptor, &file)) offset = (off_t)file.size, whence = SEEK_SET;
  return NEXT(lseek)(descriptor, offset, whence);
}

// For POSIX_FADV_WILLNEED, the kernel sends asynchronous reads, which bring the pages into the volume's cache. Its own
// copies would make it ignore the next advice, so they are dropped first. Writes through the ring leave those copies
// stale. On some kernels, splice and copy_file_range read them despite direct I/O, which is safe only because the mount
// has them dropped at each open (keep_cache = 0).
int posix_fadvise(int descriptor, off_t offset, off_t size, int advice) {
  struct shared_file file;
  if (advice == POSIX_FADV_WILLNEED && offset >= 0 && size > 0 && identify(descriptor, &file)) {
    uint64_t block = (uint64_t)offset / SIO_PAGE, last = ((uint64_t)offset + (uint64_t)size - 1) / SIO_PAGE;
    while (block <= last && (is_in_memory(file.object, block) || prefetch_local(file.object, block))) block++;
    if (block > last) return 0;
    // The kernel drops only whole pages, which can be larger than the server's.
    uint64_t mask = (uint64_t)getpagesize() - 1, start = (uint64_t)offset & ~mask;
    uint64_t end = ((uint64_t)offset + (uint64_t)size + mask) & ~mask;
    NEXT(posix_fadvise)(descriptor, (off_t)start, (off_t)(end - start), POSIX_FADV_DONTNEED);
  }
  return NEXT(posix_fadvise)(descriptor, offset, size, advice);
}

// A server that was built with _FILE_OFFSET_BITS=64 uses these names.
extern __typeof__(pread64) pread64 __attribute__((alias("pread")));
extern __typeof__(preadv64) preadv64 __attribute__((alias("preadv")));
extern __typeof__(pwrite64) pwrite64 __attribute__((alias("pwrite")));
extern __typeof__(pwritev64) pwritev64 __attribute__((alias("pwritev")));
extern __typeof__(lseek64) lseek64 __attribute__((alias("lseek")));
extern __typeof__(posix_fadvise64) posix_fadvise64 __attribute__((alias("posix_fadvise")));
