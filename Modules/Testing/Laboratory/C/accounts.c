#include "borealis_bench.h"
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

enum { ROWS_PER_BRANCH = 100000, FILLER_BYTES = 84, ROW_BYTES_MAX = 128, BUFFER_BYTES = 60000 };

/// Returns the next number of splitmix64.
static uint64_t next_random(uint64_t *state) {
  uint64_t z = *state += 0x9E3779B97F4A7C15u;
  z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9u;
  z = (z ^ (z >> 27)) * 0x94D049BB133111EBu;
  return z ^ (z >> 31);
}

static int write_all(int descriptor, const char *bytes, const char *end) {
  while (bytes < end) {
    ssize_t count = write(descriptor, bytes, (size_t)(end - bytes));
    if (count < 0 && errno != EINTR) return -1;
    if (count > 0) bytes += count;
  }
  return 0;
}

int borealis_write_accounts(int descriptor, int branches) {
  static const char alphabet[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
  char buffer[BUFFER_BYTES + ROW_BYTES_MAX];
  char *end = buffer;
  uint64_t state = 1;
  for (int row = 0; row < branches * ROWS_PER_BRANCH; row++) {
    end += snprintf(end, ROW_BYTES_MAX, "%d\t%d\t0\t", row + 1, row / ROWS_PER_BRANCH + 1);
    for (int word = 0; word < FILLER_BYTES / 7; word++) {
      uint64_t bits = next_random(&state);
      for (int letter = 0; letter < 7; letter++, bits >>= 6) *end++ = alphabet[bits & 63];
    }
    *end++ = '\n';
    if (end - buffer < BUFFER_BYTES) continue;
    if (write_all(descriptor, buffer, end) != 0) return -1;
    end = buffer;
  }
  return write_all(descriptor, buffer, end);
}
