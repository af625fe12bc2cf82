// The system's libcurl. Only a build with the package trait S3 or Etcd imports this, and so needs its headers.
#ifndef BOREALIS_CURL_H
#define BOREALIS_CURL_H

#include <curl/curl.h>
#include <fcntl.h>
#include <openssl/crypto.h>

#if defined(BOREALIS_ETCD) && LIBCURL_VERSION_NUM < 0x075700
// Older versions ignore timeouts while a DNS server does not respond, and can raise SIGPIPE on TLS connections.
#error "Borealis needs libcurl 7.87 or later for the trait Etcd, which the borealis command includes"
#elif LIBCURL_VERSION_NUM < 0x074400
#error "Borealis needs libcurl 7.68 or later for the trait S3"
#endif

// Initializes libcurl and OpenSSL. OpenSSL's exit handler is disabled, because it would free state that other threads
// may still be using for requests.
static inline CURLcode borealis_curl_begin(void) {
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
  return curl_global_init(CURL_GLOBAL_DEFAULT);
}

// Swift cannot call functions with a variable number of arguments, so each type of option has a function here.
static inline CURLcode borealis_curl_number(CURL *easy, CURLoption option, long value) {
  return curl_easy_setopt(easy, option, value);
}
static inline CURLcode borealis_curl_text(CURL *easy, CURLoption option, const char *value) {
  return curl_easy_setopt(easy, option, value);
}
static inline CURLcode borealis_curl_pointer(CURL *easy, CURLoption option, const void *value) {
  return curl_easy_setopt(easy, option, value);
}
static inline CURLcode borealis_curl_receiver(CURL *easy, CURLoption option, curl_write_callback value) {
  return curl_easy_setopt(easy, option, value);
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
static inline CURLcode borealis_curl_close_on_exec(CURL *easy) {
  return curl_easy_setopt(easy, CURLOPT_SOCKOPTFUNCTION, borealis_curl_mark_socket);
}

#endif
