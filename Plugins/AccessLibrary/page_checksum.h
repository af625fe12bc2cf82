// The CRC32C of a page of 8 KiB, with which the server verifies what it copies from the volume's cache.
#ifndef BOREALIS_PAGE_CHECKSUM_H
#define BOREALIS_PAGE_CHECKSUM_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#if defined(__x86_64__)
#include <nmmintrin.h>
#define CRC_TARGET __attribute__((target("sse4.2")))
#define CRC_STEP(crc, word) ((uint32_t)_mm_crc32_u64(crc, word))
static inline bool has_crc_instruction(void) { return __builtin_cpu_supports("sse4.2"); }
#elif defined(__aarch64__)
#include <sys/auxv.h>
#define CRC_TARGET
#define CRC_STEP(crc, word) ({ \
  uint32_t result = crc; \
  __asm__(".arch_extension crc\n\tcrc32cx %w0, %w0, %x1" : "+r"(result) : "r"(word)); \
  result; \
})
static inline bool has_crc_instruction(void) { return getauxval(AT_HWCAP) & HWCAP_CRC32; }
#else
#define CRC_TARGET
#define CRC_STEP(crc, word) ((void)(word), crc)
static inline bool has_crc_instruction(void) { return false; }
#endif

enum { CRC_QUARTER = 2048 };

// Advances a CRC over a quarter of a page of zeros, by multiplying it with x^16384 modulo the CRC's polynomial.
static inline uint32_t crc_after_quarter(uint32_t crc) {
  uint32_t product = 0, factor = 0x0D65762A;
#pragma GCC unroll 32
  for (int bit = 31; bit >= 0; bit--) {
    product ^= factor & -(crc >> bit & 1);
    factor = factor >> 1 ^ (0x82F63B78 & -(factor & 1));
  }
  return product;
}
static inline uint64_t crc_word(const char *bytes) {
  uint64_t word;
  memcpy(&word, bytes, sizeof word);
  return word;
}
// Needs `has_crc_instruction`. The quarters of the page are independent, so the processor computes them in parallel.
CRC_TARGET static uint32_t page_checksum(const char *page) {
  uint32_t a = UINT32_MAX, b = 0, c = 0, d = 0;
  for (const char *at = page; at < page + CRC_QUARTER; at += 8) {
    a = CRC_STEP(a, crc_word(at));
    b = CRC_STEP(b, crc_word(at + CRC_QUARTER));
    c = CRC_STEP(c, crc_word(at + 2 * CRC_QUARTER));
    d = CRC_STEP(d, crc_word(at + 3 * CRC_QUARTER));
  }
  return ~(crc_after_quarter(crc_after_quarter(crc_after_quarter(a) ^ b) ^ c) ^ d);
}

#endif
