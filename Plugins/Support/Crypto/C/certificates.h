#ifndef BOREALIS_CRYPTO_CERTIFICATES_H
#define BOREALIS_CRYPTO_CERTIFICATES_H
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>

static inline int borealis_x509_extend(X509 *certificate, X509 *issuer, int kind, const char *value) {
  X509V3_CTX context;
  X509V3_set_ctx(&context, issuer, certificate, 0, 0, 0);
  X509_EXTENSION *extension = X509V3_EXT_conf_nid(0, &context, kind, value);
  int is_added = extension && X509_add_ext(certificate, extension, -1) == 1;
  X509_EXTENSION_free(extension);
  return is_added;
}

/// Fills in and signs the certificate `made`, which becomes a CA certificate if it is its own issuer.
static inline int borealis_x509_sign(
    X509 *made, EVP_PKEY *key, X509 *issuer, EVP_PKEY *signer, const char *name, const char *names, const char *usage, uint64_t serial,
    long days) {
  int is_authority = issuer == made;
  // It is valid from yesterday, because clocks differ.
  return X509_set_version(made, 2) && ASN1_INTEGER_set_uint64(X509_get_serialNumber(made), serial) &&
         X509_gmtime_adj(X509_getm_notBefore(made), -86400) && X509_gmtime_adj(X509_getm_notAfter(made), days * 86400) &&
         X509_NAME_add_entry_by_NID(
             X509_get_subject_name(made), NID_commonName, MBSTRING_UTF8, (const unsigned char *)name, -1, -1, 0) &&
         X509_set_issuer_name(made, X509_get_subject_name(issuer)) && X509_set_pubkey(made, key) &&
         borealis_x509_extend(made, issuer, NID_subject_key_identifier, "hash") &&
         (is_authority || borealis_x509_extend(made, issuer, NID_authority_key_identifier, "keyid")) &&
         borealis_x509_extend(made, issuer, NID_basic_constraints, is_authority ? "critical,CA:TRUE,pathlen:0" : "critical,CA:FALSE") &&
         borealis_x509_extend(made, issuer, NID_key_usage, is_authority ? "critical,keyCertSign,cRLSign" : "critical,digitalSignature") &&
         (!usage || borealis_x509_extend(made, issuer, NID_ext_key_usage, usage)) &&
         (!names || borealis_x509_extend(made, issuer, NID_subject_alt_name, names)) &&
         X509_sign(made, signer, EVP_sha256());
}

/// Returns a new key, its certificate and the CA certificate as PEM text that the caller frees, or null on failure.
///
/// `authority` is the CA's key and certificate as PEM text. If it is null, a self-signed CA is created.
static inline char *borealis_x509_issue(const char *authority, const char *name, const char *names, const char *usage, uint64_t serial,
    long days) {
  BIO *in = authority ? BIO_new_mem_buf(authority, -1) : 0, *out = BIO_new(BIO_s_mem());
  EVP_PKEY *key = EVP_EC_gen("P-256"), *signer = in ? PEM_read_bio_PrivateKey(in, 0, 0, "") : 0;
  X509 *made = X509_new(), *issuer = signer ? PEM_read_bio_X509(in, 0, 0, 0) : 0;
  int is_able = out && key && made && (!authority || (issuer && X509_check_ca(issuer) && X509_check_private_key(issuer, signer)));
  char *text = 0;
  if (is_able && borealis_x509_sign(made, key, issuer ? issuer : made, signer ? signer : key, name, names, usage, serial, days) &&
      PEM_write_bio_PrivateKey(out, key, 0, 0, 0, 0, 0) && PEM_write_bio_X509(out, made) &&
      (!issuer || PEM_write_bio_X509(out, issuer))) {
    long count = BIO_get_mem_data(out, &text);
    text = strndup(text, count);
  }
  X509_free(made), X509_free(issuer), EVP_PKEY_free(key), EVP_PKEY_free(signer), BIO_free(in), BIO_free(out);
  return text;
}

#endif
