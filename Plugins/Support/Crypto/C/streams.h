#ifndef BOREALIS_CRYPTO_STREAMS_H
#define BOREALIS_CRYPTO_STREAMS_H
#include <openssl/ssl.h>

/// Returns a context for TLS 1.2 and later, whose idle connections keep no buffers, or null after a failure.
static inline SSL_CTX *borealis_stream_context(void) {
  SSL_CTX *context = SSL_CTX_new(TLS_method());
  if (!context) return 0;
  SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context, 0);
  return context;
}

#endif
