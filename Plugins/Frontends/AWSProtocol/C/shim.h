// The system's libcrypto. Only a build with the trait API imports this, and so needs its headers.
#ifndef BOREALIS_AWS_PROTOCOL_H
#define BOREALIS_AWS_PROTOCOL_H

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

// Keeps OpenSSL from freeing its state at exit, while other threads may still verify signatures.
static inline void borealis_aws_begin(void) { OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL); }

#endif
