// Wrappers for the system's libcurl. Only a build with the package trait Etcd needs the libcurl and libcrypto headers.
#ifndef BOREALIS_ETCD_H
#define BOREALIS_ETCD_H

#include <curl/curl.h>
#include <fcntl.h>
#include <openssl/crypto.h>

// Initializes libcurl. OpenSSL's cleanup at exit is disabled, because other threads may still be calling etcd then.
static inline CURLcode borealis_etcd_begin(void) {
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
  return curl_global_init(CURL_GLOBAL_DEFAULT);
}

// Swift cannot call functions with a variable number of arguments, so each type of option has a function here.
static inline CURLcode borealis_etcd_number(CURL *easy, CURLoption option, long value) {
  return curl_easy_setopt(easy, option, value);
}
static inline CURLcode borealis_etcd_text(CURL *easy, CURLoption option, const char *value) {
  return curl_easy_setopt(easy, option, value);
}
static inline CURLcode borealis_etcd_pointer(CURL *easy, CURLoption option, const void *value) {
  return curl_easy_setopt(easy, option, value);
}
static inline CURLcode borealis_etcd_bytes(CURL *easy, CURLoption option, const void *bytes, size_t count) {
  struct curl_blob blob = {(void *)bytes, count, CURL_BLOB_COPY};
  return curl_easy_setopt(easy, option, &blob);
}
static inline CURLcode borealis_etcd_receiver(CURL *easy, curl_write_callback value) {
  return curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, value);
}
static inline long borealis_etcd_status(CURL *easy) {
  long status = 0;
  curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
  return status;
}

static int borealis_etcd_mark_socket(void *context, curl_socket_t socket, curlsocktype purpose) {
  fcntl(socket, F_SETFD, FD_CLOEXEC);
  return CURL_SOCKOPT_OK;
}
// Keeps the programs that this process starts from inheriting its connections.
static inline CURLcode borealis_etcd_close_on_exec(CURL *easy) {
  return curl_easy_setopt(easy, CURLOPT_SOCKOPTFUNCTION, borealis_etcd_mark_socket);
}

#if LIBCURL_VERSION_NUM < 0x075700
// Older versions ignore timeouts while a DNS server does not respond, and can raise SIGPIPE on TLS connections.
#error "Borealis needs libcurl 7.87 or later for the trait Etcd, which the borealis command includes"
#endif

#endif
