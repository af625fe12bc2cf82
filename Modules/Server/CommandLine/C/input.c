#define _GNU_SOURCE
#include "borealis_input.h"
#include <fcntl.h>
#include <unistd.h>

long borealis_peek(int descriptor, void *bytes, unsigned long count) {
  off_t at = lseek(descriptor, 0, SEEK_CUR);
  if (at >= 0) return pread(descriptor, bytes, count, at);
#if defined(__linux__)
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return -1;
  long found = tee(descriptor, ends[1], count, 0);
  if (found > 0) found = read(ends[0], bytes, (unsigned long)found);
  close(ends[0]);
  close(ends[1]);
  return found;
#else
  return -1;
#endif
}
