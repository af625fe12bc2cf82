import CBorealisCrypto

/// OpenSSL's random numbers, digests and encodings.
///
/// The functions whose results are not optional fail only if OpenSSL itself does, as when it cannot be initialized or
/// memory runs out. The process then aborts, because no caller could continue safely.
package enum Crypto {
  package static let isReady = borealis_crypto_begin() == 1

  package static func require(_ hasSucceeded: Bool, _ what: StaticString) {
    precondition(hasSucceeded, "OpenSSL failed to compute \(what)")
  }
  package static func random(_ count: Int) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: count)
    require(isReady && RAND_priv_bytes(&bytes, Int32(count)) == 1, "random bytes")
    return bytes
  }
  package static func sha256(_ bytes: [UInt8]) -> [UInt8] {
    var sum = [UInt8](repeating: 0, count: 32)
    require(isReady && EVP_Digest(bytes, bytes.count, &sum, nil, EVP_sha256(), nil) == 1, "SHA-256")
    return sum
  }
  /// Returns HMAC-SHA-256.
  package static func hmac(_ key: [UInt8], _ text: String) -> [UInt8] { hmac(EVP_sha256(), key, Array(text.utf8)) }
  /// Derives 64 bytes from a key with HMAC-SHA-512.
  package static func derive(from key: [UInt8], purpose: String, salt: [UInt8] = []) -> [UInt8] {
    hmac(EVP_sha512(), key, Array(purpose.utf8) + [0] + salt)
  }
  private static func hmac(_ digest: OpaquePointer?, _ key: [UInt8], _ message: [UInt8]) -> [UInt8] {
    var (sum, count) = ([UInt8](repeating: 0, count: 64), UInt32(0))
    require(isReady && HMAC(digest, key, Int32(key.count), message, message.count, &sum, &count) != nil, "an HMAC")
    return Array(sum[..<Int(count)])
  }
  /// Returns PBKDF2 with HMAC-SHA-256.
  package static func pbkdf2(_ password: String, salt: [UInt8], iterations: Int32, count: Int32 = 32) -> [UInt8] {
    var key = [UInt8](repeating: 0, count: Int(count))
    let (length, salted) = (Int32(password.utf8.count), Int32(salt.count))
    require(
      isReady && PKCS5_PBKDF2_HMAC(password, length, salt, salted, iterations, EVP_sha256(), count, &key) == 1, "PBKDF2"
    )
    return key
  }
  /// Returns the PEM blocks of a new key, of its certificate, and of the authority's certificate.
  ///
  /// The new certificate is valid for ten years.
  ///
  /// - Parameters:
  ///   - name: The common name, which can have at most 64 characters.
  ///   - authority: The signing authority's key and certificate as PEM, or nil to create a new authority.
  ///   - names: The alternative names, such as `DNS:db1` and `IP:10.0.0.1`.
  ///   - usage: The extended key usage, such as `serverAuth`.
  /// - Returns: Nil if `authority` is not valid.
  package static func issueCertificate(
    _ name: String, by authority: String?, names: [String] = [], usage: String? = nil
  ) -> String? {
    let list = names.isEmpty ? nil : names.joined(separator: ",")
    guard isReady, let text = borealis_x509_issue(authority, name, list, usage, .random(in: 1...UInt64.max), 3650)
    else { return nil }
    defer { free(text) }
    return String(cString: text)
  }
  /// Compares secrets in a time that does not depend on their contents.
  package static func areEqual(_ one: [UInt8], _ other: [UInt8]) -> Bool {
    one.count == other.count && CRYPTO_memcmp(one, other, one.count) == 0
  }
  package static func base64(_ bytes: [UInt8]) -> String {
    var digits = [UInt8](repeating: 0, count: bytes.count / 3 * 4 + 5)
    let count = Int(EVP_EncodeBlock(&digits, bytes, Int32(bytes.count)))
    return String(decoding: digits[..<count], as: UTF8.self)
  }
  package static func bytes(base64 text: Substring) -> [UInt8]? {
    let (digits, padding) = (Array(text.utf8), text.suffix(2).count { $0 == "=" })
    guard !digits.isEmpty, digits.count % 4 == 0, digits.count < 1 << 20 else { return nil }
    var bytes = [UInt8](repeating: 0, count: digits.count)
    let count = Int(EVP_DecodeBlock(&bytes, digits, Int32(digits.count)))
    return count >= padding ? Array(bytes[..<(count - padding)]) : nil
  }
}
