import CBorealisTCP
import Testing

@Suite struct CipherSuiteTests {
  @Test(arguments: [false, true]) func aes128IsPreferredOnlyIfItIsEnabled(isEnabled: Bool) throws {
    let (preferred, others) = (isEnabled ? ["TLS_AES_128_GCM_SHA256"] : [], ["TLS_AES_256_GCM_SHA384"])
    OPENSSL_init_crypto(UInt64(OPENSSL_INIT_NO_ATEXIT), nil)
    let context = try #require(SSL_CTX_new(TLS_method()))
    defer { SSL_CTX_free(context) }
    SSL_CTX_set_ciphersuites(context, (others + preferred).joined(separator: ":"))
    #expect(borealis_tls_prefer_aes128(context) == 1)
    let session = try #require(SSL_new(context))
    defer { SSL_free(session) }
    let names = (0..<5).compactMap { SSL_get_cipher_list(session, $0) }.map { String(cString: $0) }
    #expect(names.filter { $0.hasPrefix("TLS_") } == preferred + others)
  }
}
