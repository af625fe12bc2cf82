// The system's libcurl and libcrypto. Only a build with the package trait S3 imports this, and so needs their headers.
#ifndef BOREALIS_S3_H
#define BOREALIS_S3_H

#include <curl/curl.h>
#include <fcntl.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#if LIBCURL_VERSION_NUM < 0x074400
#error "Borealis needs libcurl 7.68 or later for the trait S3"
#endif

// Initializes both libraries. OpenSSL's exit handler is disabled, because it would free state that other threads may
// still be using for requests.
static inline CURLcode borealis_s3_begin(void) {
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
  return curl_global_init(CURL_GLOBAL_DEFAULT);
}

// Swift cannot call functions with a variable number of arguments, so each type of option has a function here.
static inline void borealis_curl_number(CURL *easy, CURLoption option, long value) {
  curl_easy_setopt(easy, option, value);
}
static inline void borealis_curl_text(CURL *easy, CURLoption option, const char *value) {
  curl_easy_setopt(easy, option, value);
}
static inline void borealis_curl_pointer(CURL *easy, CURLoption option, const void *value) {
  curl_easy_setopt(easy, option, value);
}
static inline void borealis_curl_receiver(CURL *easy, CURLoption option, curl_write_callback value) {
  curl_easy_setopt(easy, option, value);
}
static inline long borealis_curl_status(CURL *easy) {
  long status = 0;
  curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
  return status;
}

static int borealis_curl_mark_socket(void *context, curl_socket_t socket, curlsocktype purpose) {
  fcntl(socket, F_SETFD, FD_CLOEXEC);
  return CURL_SOCKOPT_OK;
}
// Keeps the programs that this process starts from inheriting its connections.
static inline void borealis_curl_close_on_exec(CURL *easy) {
  curl_easy_setopt(easy, CURLOPT_SOCKOPTFUNCTION, borealis_curl_mark_socket);
}

#endif
