#ifndef BOREALIS_CRYPTO_CIPHERS_H
#define BOREALIS_CRYPTO_CIPHERS_H
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <stdint.h>
#include <string.h>

#if OPENSSL_VERSION_NUMBER < 0x30000000
#error "Borealis needs OpenSSL 3.0 or later"
#endif

enum { BOREALIS_XTS_UNIT = 4096, BOREALIS_BLOCK = 16 };

/// Initializes OpenSSL without its exit handler, which would free what other threads still use.
static inline int borealis_crypto_begin(void) { return OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, 0); }

/// Encrypts or decrypts whole 16-byte blocks of one AES-XTS data unit in place. `skipped` is their byte offset in the
/// unit. The tweak consists of the unit's index and of `stream`, which distinguishes files that share a key.
static inline int borealis_xts_unit(EVP_CIPHER_CTX *context, uint8_t *bytes, int count, int skipped, uint64_t unit, uint8_t stream) {
  uint8_t tweak[BOREALIS_BLOCK] = {0}, scratch[BOREALIS_XTS_UNIT];
  for (int i = 0; i < 8; i++) tweak[i] = (uint8_t)(unit >> (8 * i));
  tweak[8] = stream;
  int done = 0;
  if (EVP_CipherInit_ex2(context, 0, 0, tweak, -1, 0) != 1) return 0;
  if (skipped == 0) return EVP_CipherUpdate(context, bytes, &done, bytes, count) == 1 && done == count;
  // The blocks of XTS are independent, but OpenSSL can only begin at the start of a unit.
  memset(scratch, 0, skipped);
  memcpy(scratch + skipped, bytes, count);
  if (EVP_CipherUpdate(context, scratch, &done, scratch, skipped + count) != 1 || done != skipped + count) return 0;
  memcpy(bytes, scratch + skipped, count);
  return 1;
}

/// Encrypts or decrypts whole blocks at an offset of a file in place. A block of zeros decrypts to zeros, so that the
/// unwritten parts of a sparse file still read as zeros.
static inline int borealis_xts(EVP_CIPHER_CTX *context, int decrypts, uint8_t *bytes, size_t count, uint64_t offset, uint8_t stream) {
  while (count > 0) {
    int skipped = offset % BOREALIS_XTS_UNIT, remaining = BOREALIS_XTS_UNIT - skipped, length = count < (size_t)remaining ? (int)count : remaining;
    uint16_t holes[BOREALIS_XTS_UNIT / BOREALIS_BLOCK];
    int hole_count = 0;
    for (int at = 0; decrypts && at < length; at += BOREALIS_BLOCK) {
      uint64_t words[2];
      memcpy(words, bytes + at, BOREALIS_BLOCK);
      if ((words[0] | words[1]) == 0) holes[hole_count++] = (uint16_t)at;
    }
    if (hole_count < length / BOREALIS_BLOCK) {
      if (!borealis_xts_unit(context, bytes, length, skipped, offset / BOREALIS_XTS_UNIT, stream)) return 0;
      for (int i = 0; i < hole_count; i++) memset(bytes + holes[i], 0, BOREALIS_BLOCK);
    }
    bytes += length, offset += length, count -= length;
  }
  return 1;
}

/// Encrypts or decrypts a message that is not empty with AES-SIV. `tag` has 16 bytes, and is written when encrypting.
///
/// Returns 1 on success, 0 if the message is not authentic, and -1 if OpenSSL cannot run the cipher.
static inline int borealis_siv(
    const EVP_CIPHER *cipher, const uint8_t *key, int encrypts, const uint8_t *data, int data_count, uint8_t *tag,
    const uint8_t *in, uint8_t *out, int count) {
  EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
  int done = 0, result = -1;
  if (context && EVP_CipherInit_ex2(context, cipher, key, 0, encrypts, 0) == 1 &&
      (encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, BOREALIS_BLOCK, tag) == 1) &&
      EVP_CipherUpdate(context, 0, &done, data, data_count) == 1) {
    result = EVP_CipherUpdate(context, out, &done, in, count) == 1 && EVP_CipherFinal_ex(context, out + count, &done) == 1;
    if (encrypts && !(result && EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, BOREALIS_BLOCK, tag) == 1)) result = -1;
  }
  EVP_CIPHER_CTX_free(context);
  ERR_clear_error();
  return result;
}

#endif
