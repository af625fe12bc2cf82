// Imports the low-level API of libfuse3, and wraps the declarations that Swift cannot use directly.
#ifndef BOREALIS_FUSE_H
#define BOREALIS_FUSE_H

#define FUSE_USE_VERSION 314
#include <fuse3/fuse_lowlevel.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "local_cache.h"
#include "shared_io.h"

#if FUSE_MAJOR_VERSION == 3 && FUSE_MINOR_VERSION < 10
#error "Borealis needs libfuse 3.10 or later"
#endif

// Since libfuse 3.17, `fuse_session_new` is a macro with arguments, which Swift does not import.
static inline struct fuse_session *borealis_fuse_session_new(
    struct fuse_args *arguments, const struct fuse_lowlevel_ops *operations, void *context) {
  return fuse_session_new(arguments, operations, sizeof *operations, context);
}

// libfuse's messages are formatted in C, because Swift cannot implement a C function with a `va_list` on aarch64.
// Swift emits a static variable of a header only if it has an initializer.
static void (*borealis_fuse_log_receiver)(const char *message) = NULL;
static void borealis_fuse_log(enum fuse_log_level level, const char *format, va_list arguments) {
  (void)level;
  char message[512];
  if (vsnprintf(message, sizeof message, format, arguments) > 0) borealis_fuse_log_receiver(message);
}
// Passes all of libfuse's messages to `receiver`. It must be called only once, before the first session is created.
static inline void borealis_fuse_capture_log(void (*receiver)(const char *message)) {
  borealis_fuse_log_receiver = receiver;
  fuse_set_log_func(borealis_fuse_log);
}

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

// Creates a file in memory whose size cannot change, and that other users cannot reopen through /proc. Returns -1 after
// a failure.
static inline int borealis_create_memory(const char *name, long size) {
  // glibc declares these values only with _GNU_SOURCE.
  enum { CLOSE_ON_EXEC = 1, ALLOW_SEALING = 2, ADD_SEALS = 1033, SEAL_SEALS = 1, SEAL_SHRINK = 2, SEAL_GROW = 4 };
  // Exceeding this limit would raise SIGXFSZ.
  struct { uint64_t current, maximum; } limit;
  enum { FILE_SIZE_LIMIT = 1 };
  if (syscall(SYS_prlimit64, 0, FILE_SIZE_LIMIT, NULL, &limit) != 0 || limit.current < (uint64_t)size) return -1;
  int file = (int)syscall(SYS_memfd_create, name, CLOSE_ON_EXEC | ALLOW_SEALING);
  if (file < 0) return -1;
  if (fchmod(file, 0600) == 0 && ftruncate(file, size) == 0 &&
      fcntl(file, ADD_SEALS, SEAL_SEALS | SEAL_SHRINK | SEAL_GROW) == 0)
    return file;
  close(file);
  return -1;
}

#endif
