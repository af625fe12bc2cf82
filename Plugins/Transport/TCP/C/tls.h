#ifndef BOREALIS_TCP_TLS_H
#define BOREALIS_TCP_TLS_H
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#if OPENSSL_VERSION_NUMBER < 0x30000000
#error "Borealis needs OpenSSL 3.0 or later"
#endif

// Wrappers for OpenSSL 3, much of whose API consists of macros that Swift cannot call.

/// Returns why this thread's last OpenSSL call failed, as a static string, and clears the thread's errors.
static inline const char *borealis_tls_reason(const SSL *session) {
  long verified = session ? SSL_get_verify_result(session) : X509_V_OK;
  const char *reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return verified != X509_V_OK ? X509_verify_cert_error_string(verified) : reason ? reason : "unknown error";
}

/// The only extended key usage of an application's certificate, an object identifier derived from a UUID (ITU-T X.667).
/// The usages "TLS client" and "TLS server" are left out on purpose, so that etcd and Borealis 0.2.0, which would grant
/// it full access, refuse the certificate.
#define BOREALIS_TLS_APPLICATION_USAGE "2.25.256189358496453138738769353019953240654"

/// Writes the common name of a certificate to `name`, and returns its length, or -1 if there is none.
static inline int borealis_tls_name(X509 *certificate, char *name, int size) {
  return certificate ? X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_commonName, name, size) : -1;
}

/// Makes three exceptions to OpenSSL's verification.
///
/// An application's certificate is accepted from a client, although it lacks the usage "TLS client". An authority that
/// has revoked nothing needs no revocation list. An authority created by release 0.2.0 may sign such a list, although
/// it lacks the key usage cRLSign.
static inline int borealis_tls_verify(int is_valid, X509_STORE_CTX *chain) {
  if (is_valid) return 1;
  SSL *session = X509_STORE_CTX_get_ex_data(chain, SSL_get_ex_data_X509_STORE_CTX_idx());
  char name[128] = "";
  borealis_tls_name(X509_STORE_CTX_get0_cert(chain), name, sizeof name);
  int error = X509_STORE_CTX_get_error(chain);
  int is_application = error == X509_V_ERR_INVALID_PURPOSE && X509_STORE_CTX_get_error_depth(chain) == 0 && session &&
                       SSL_is_server(session) && strncmp(name, "application ", strlen("application ")) == 0;
  if (!is_application && error != X509_V_ERR_UNABLE_TO_GET_CRL && error != X509_V_ERR_KEYUSAGE_NO_CRL_SIGN) return 0;
  X509_STORE_CTX_set_error(chain, X509_V_OK);
  return 1;
}

/// Verifies a certificate against the authorities and revocation lists of a context. Returns null, or why it is invalid.
static inline const char *borealis_tls_objection(SSL_CTX *context, X509 *certificate) {
  X509_STORE_CTX *chain = X509_STORE_CTX_new();
  const char *objection = "out of memory";
  if (chain && X509_STORE_CTX_init(chain, SSL_CTX_get_cert_store(context), certificate, 0) == 1) {
    X509_STORE_CTX_set_verify_cb(chain, borealis_tls_verify);
    objection = X509_verify_cert(chain) == 1 ? 0 : X509_verify_cert_error_string(X509_STORE_CTX_get_error(chain));
  }
  X509_STORE_CTX_free(chain);
  ERR_clear_error();
  return objection;
}

/// Puts AES-128-GCM, which needs fewer rounds than OpenSSL's first choice, before the other TLS 1.3 cipher suites.
/// It enables no suite that the system's configuration has disabled. Returns 1 on success.
static inline int borealis_tls_prefer_aes128(SSL_CTX *context) {
  STACK_OF(SSL_CIPHER) *suites = SSL_CTX_get_ciphers(context);
  char names[512] = "TLS_AES_128_GCM_SHA256";
  int is_enabled = 0;
  for (int i = 0; i < sk_SSL_CIPHER_num(suites); i++) {
    const SSL_CIPHER *suite = sk_SSL_CIPHER_value(suites, i);
    size_t used = strlen(names);
    if (SSL_CIPHER_get_id(suite) == TLS1_3_CK_AES_128_GCM_SHA256)
      is_enabled = 1;
    else if (strcmp(SSL_CIPHER_get_version(suite), "TLSv1.3") == 0)
      snprintf(names + used, sizeof names - used, ":%s", SSL_CIPHER_get_name(suite));
  }
  return !is_enabled || SSL_CTX_set_ciphersuites(context, names) == 1;
}

/// Creates a TLS 1.3 context for clients and servers from a bundle, or returns null. It presents the bundle's first
/// certificate, and requires the peer to present one that an authority in the bundle has issued and not revoked.
static inline SSL_CTX *borealis_tls_context(const char *bundle) {
  // Disable OpenSSL's cleanup at exit, because other threads may still be using connections then.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
  SSL_CTX *context = SSL_CTX_new(TLS_method());
  if (!context) return 0;
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, borealis_tls_verify);
  SSL_CTX_set_num_tickets(context, 0);
  // With an empty passphrase, an encrypted key fails to load instead of causing a prompt on the terminal.
  SSL_CTX_set_default_passwd_cb_userdata(context, "");
  if (SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1 && borealis_tls_prefer_aes128(context) &&
      SSL_CTX_use_certificate_file(context, bundle, SSL_FILETYPE_PEM) == 1 &&
      SSL_CTX_use_PrivateKey_file(context, bundle, SSL_FILETYPE_PEM) == 1 && SSL_CTX_check_private_key(context) == 1 &&
      SSL_CTX_load_verify_locations(context, bundle, 0) == 1 &&
      X509_STORE_set_flags(SSL_CTX_get_cert_store(context), X509_V_FLAG_CRL_CHECK) == 1)
    return context;
  SSL_CTX_free(context);
  return 0;
}

/// Narrows a period, in seconds since 1970, to the one in which a certificate is valid.
static inline void borealis_tls_narrow(const X509 *certificate, int64_t *from, int64_t *until) {
  struct tm parts;
  if (ASN1_TIME_to_tm(X509_get0_notBefore(certificate), &parts) && timegm(&parts) > *from) *from = timegm(&parts);
  if (ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &parts) && timegm(&parts) < *until) *until = timegm(&parts);
}

/// Narrows a period to the one in which both a context's own certificate and that of its authority are valid.
static inline void borealis_tls_validity(SSL_CTX *context, int64_t *from, int64_t *until) {
  X509 *own = SSL_CTX_get0_certificate(context), *issuer = 0;
  X509_STORE_CTX *search = X509_STORE_CTX_new();
  borealis_tls_narrow(own, from, until);
  if (search && X509_STORE_CTX_init(search, SSL_CTX_get_cert_store(context), own, 0) == 1 &&
      X509_STORE_CTX_get1_issuer(&issuer, search, own) == 1)
    borealis_tls_narrow(issuer, from, until);
  X509_free(issuer), X509_STORE_CTX_free(search);
}

/// Reads the first certificate of a PEM text, or returns 0 if there is none. `name` and `issuer` receive common names,
/// and `serial` the hexadecimal serial number; each must have 128 bytes. The period is narrowed to its validity.
static inline int borealis_tls_describe(const char *text, char *name, char *issuer, char *serial, int64_t *from, int64_t *until) {
  BIO *in = BIO_new_mem_buf(text, -1);
  X509 *certificate = in ? PEM_read_bio_X509(in, 0, 0, "") : 0;
  BIGNUM *number = certificate ? ASN1_INTEGER_to_BN(X509_get0_serialNumber(certificate), 0) : 0;
  char *digits = number ? BN_bn2hex(number) : 0;
  int is_read = digits != 0;
  if (is_read) {
    borealis_tls_name(certificate, name, 128);
    X509_NAME_get_text_by_NID(X509_get_issuer_name(certificate), NID_commonName, issuer, 128);
    snprintf(serial, 128, "%s", digits);
    borealis_tls_narrow(certificate, from, until);
  }
  OPENSSL_free(digits), BN_free(number), X509_free(certificate), BIO_free(in), ERR_clear_error();
  return is_read;
}

/// The number of entries in the first revocation list of a PEM text; 0 if there is none.
static inline int borealis_tls_revoked_count(const char *text) {
  BIO *in = BIO_new_mem_buf(text, -1);
  X509_CRL *list = in ? PEM_read_bio_X509_CRL(in, 0, 0, "") : 0;
  int count = list ? sk_X509_REVOKED_num(X509_CRL_get_REVOKED(list)) : 0;
  X509_CRL_free(list), BIO_free(in), ERR_clear_error();
  return count > 0 ? count : 0;
}

/// Returns an authority's signed revocation list as PEM text that the caller frees, or null after a failure.
///
/// `serials` are hexadecimal numbers, each followed by a space. The list is valid for as long as the authority is.
static inline char *borealis_tls_revocations(const char *authority, const char *serials) {
  BIO *in = BIO_new_mem_buf(authority, -1), *out = BIO_new(BIO_s_mem());
  EVP_PKEY *signer = in ? PEM_read_bio_PrivateKey(in, 0, 0, "") : 0;
  X509 *issuer = signer ? PEM_read_bio_X509(in, 0, 0, 0) : 0;
  X509_CRL *list = X509_CRL_new();
  ASN1_TIME *since = issuer ? ASN1_TIME_dup(X509_get0_notBefore(issuer)) : 0;
  int is_able = out && list && since && X509_CRL_set_version(list, 1) &&
                X509_CRL_set_issuer_name(list, X509_get_subject_name(issuer)) && X509_CRL_set1_lastUpdate(list, since) &&
                X509_CRL_set1_nextUpdate(list, X509_get0_notAfter(issuer));
  while (is_able && *serials) {
    BIGNUM *number = 0;
    int digits = BN_hex2bn(&number, serials);
    ASN1_INTEGER *serial = digits > 0 && serials[digits] == ' ' ? BN_to_ASN1_INTEGER(number, 0) : 0;
    X509_REVOKED *entry = X509_REVOKED_new();
    is_able = serial && entry && X509_REVOKED_set_serialNumber(entry, serial) &&
              X509_REVOKED_set_revocationDate(entry, since) && X509_CRL_add0_revoked(list, entry);
    if (is_able) serials += digits + 1; else X509_REVOKED_free(entry);
    ASN1_INTEGER_free(serial), BN_free(number);
  }
  char *text = 0;
  if (is_able && X509_CRL_sort(list) && X509_CRL_sign(list, signer, EVP_sha256()) && PEM_write_bio_X509_CRL(out, list)) {
    long count = BIO_get_mem_data(out, &text);
    text = strndup(text, count);
  }
  ASN1_TIME_free(since), X509_CRL_free(list), X509_free(issuer), EVP_PKEY_free(signer), BIO_free(in), BIO_free(out);
  return text;
}

#endif
