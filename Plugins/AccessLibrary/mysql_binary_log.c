// Inspects what a MySQL or MariaDB server has written to its binary log, just before the server syncs it. That makes
// MariaDB's sequences durable, and records the settings of DDL for the readers.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "mysql_guards.h"

// MariaDB syncs a change of a sequence only to the binary log, but crash recovery restores sequences only from InnoDB's
// log. This is the server's function that flushes that log.
static void (*flush_engines)(void);
static int is_inspecting;

__attribute__((constructor)) static void find_flush(void) {
  flush_engines = dlsym(RTLD_DEFAULT, "_Z13ha_flush_logsv");
  is_inspecting = flush_engines != NULL || getenv("BOREALIS_GUARDS_READERS") != NULL;
}

// The part of the binary log that has been written since the previous sync. It needs no lock, because the server syncs
// its binary log in one thread at a time.
static struct { unsigned long number; uint64_t inode; int reading; off_t start, end; } written = {.reading = -1};

// Returns whether a file is the binary log, and updates `written` if it is.
static int is_binary_log(int file) {
  char link[32], path[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  ssize_t length = readlink(link, path, sizeof path - 1);
  if (length <= 0) return 0;
  path[length] = 0;
  const char *name = strrchr(path, '/');
  if (name == NULL || strncmp(name, "/binlog.", 8) != 0 || name[8] < '0' || name[8] > '9') return 0;
  // A RESET creates a new file under an old name. This call makes no FUSE request.
  struct statx status = {0};
  statx(file, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &status);
  unsigned long number = strtoul(name + 8, NULL, 10);
  written.start = written.end, written.end = lseek(file, 0, SEEK_CUR);
  if (written.reading < 0 || number != written.number || status.stx_ino != written.inode || written.end < written.start) {
    if (written.reading >= 0) close(written.reading);
    if (number == 1 && status.stx_ino != written.inode) forget_logged_ddl();
    written.reading = open(link, O_RDONLY | O_CLOEXEC);
    written.number = number, written.inode = status.stx_ino, written.start = 0;
  }
  return 1;
}

// Returns whether `written` may have a query event. On MariaDB, DDL and a change of a sequence write such an event, and
// an ordinary InnoDB transaction does not.
static int has_new_query(void) {
  enum { HEADER_BYTES = 19, QUERY_EVENT = 2, COMPRESSED_QUERY_EVENT = 165 };
  static uint8_t events[1 << 16];
  off_t count = written.end - written.start, at = 0;
  if (written.start == 0 || count <= 0 || count > (off_t)sizeof events) return 1;
  if (pread(written.reading, events, (size_t)count, written.start) != count) return 1;
  while (at + HEADER_BYTES <= count) {
    const uint8_t *event = events + at;
    uint32_t size = event[9] | event[10] << 8 | event[11] << 16 | (uint32_t)event[12] << 24;
    if (event[4] == QUERY_EVENT || event[4] == COMPRESSED_QUERY_EVENT || size < HEADER_BYTES) return 1;
    at += size;
  }
  return at != count;
}

int fdatasync(int file) {
  if (is_inspecting && is_binary_log(file) && (flush_engines != NULL ? has_new_query() : is_ddl_running())) {
    record_logged_ddl(written.reading, written.number, written.start, written.end, mariadb_session());
    if (flush_engines != NULL) flush_engines();
  }
  return (int)syscall(SYS_fdatasync, file);
}
