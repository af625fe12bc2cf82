// Imports the low-level API of libfuse3, and wraps the declarations that Swift cannot use directly.
#ifndef BOREALIS_FUSE_H
#define BOREALIS_FUSE_H

#define FUSE_USE_VERSION 314
#include <fuse3/fuse_lowlevel.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <sys/syscall.h>
#include <unistd.h>

// In C, `statvfs` and `stat` each name both a function and a structure. These aliases name the structures
// unambiguously.
typedef struct statvfs borealis_statvfs;
typedef struct stat borealis_stat;

// Asks the kernel not to send a FLUSH request when the file is closed. This is only an optimization, and it does
// nothing before libfuse 3.11.
static inline void borealis_leave_out_flush(struct fuse_file_info *information) {
#if FUSE_VERSION >= FUSE_MAKE_VERSION(3, 11)
  information->noflush = 1;
#else
  (void)information;
#endif
}

// Deallocates a range of a file, which then reads as zeros. Returns 0, or -1 with errno set. It makes the system call
// directly, because glibc declares `fallocate` only with _GNU_SOURCE.
static inline int borealis_punch_hole(int file, long begin, long count) {
  return (int)syscall(SYS_fallocate, file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, begin, count);
}

#endif
