// libfuse3's low-level API, with what Swift cannot say.
#ifndef BOREALIS_FUSE_H
#define BOREALIS_FUSE_H

#define FUSE_USE_VERSION 314
#include <fuse3/fuse_lowlevel.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <sys/syscall.h>
#include <unistd.h>

// statvfs is a function and a structure; the structure's name is needed.
typedef struct statvfs borealis_statvfs;
typedef struct stat borealis_stat;

// Tells the kernel to send no flush at each close. libfuse has this from 3.11 on; kernels and older libraries do without.
static inline void borealis_leave_out_flush(struct fuse_file_info *information) {
#if FUSE_VERSION >= FUSE_MAKE_VERSION(3, 11)
  information->noflush = 1;
#else
  (void)information;
#endif
}

// Makes a range of a file a hole, which reads as zeros: 0, or -1. The C library has fallocate for those only who ask for all that is GNU's.
static inline int borealis_punch_hole(int file, long begin, long count) {
  return (int)syscall(SYS_fallocate, file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, begin, count);
}

#endif
