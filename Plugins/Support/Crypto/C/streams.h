#ifndef BOREALIS_CRYPTO_STREAMS_H
#define BOREALIS_CRYPTO_STREAMS_H
#include <openssl/ssl.h>
#include <string.h>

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

static inline int borealis_stream_select(
  SSL *session, const unsigned char **chosen, unsigned char *length, const unsigned char *offers, unsigned size, void *name
) {
  for (unsigned at = 0; at < size && offers[at] < size - at; at += 1 + offers[at]) {
    if (offers[at] != strlen(name) || memcmp(offers + at + 1, name, offers[at]) != 0) continue;
    *chosen = name;
    *length = offers[at];
    return SSL_TLSEXT_ERR_OK;
  }
  return SSL_TLSEXT_ERR_NOACK;
}

/// Makes a server choose the protocol `name` if a client offers it with ALPN. The string must outlive the context.
static inline void borealis_stream_accept_protocol(SSL_CTX *context, const void *name) {
  SSL_CTX_set_alpn_select_cb(context, borealis_stream_select, (void *)name);
}

#endif
