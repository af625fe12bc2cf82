import CBorealisEncryption

/// OpenSSL's random numbers, digests and encodings.
///
/// These calls fail only without memory. The process then ends, because no caller could go on safely.
package enum Crypto {
  static let isReady = borealis_crypto_begin() == 1

  static func require(_ hasSucceeded: Bool, _ what: StaticString) {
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
  static func derive(from key: [UInt8], purpose: String, salt: [UInt8] = []) -> [UInt8] {
    hmac(EVP_sha512(), key, Array(purpose.utf8) + [0] + salt)
  }
  private static func hmac(_ digest: OpaquePointer?, _ key: [UInt8], _ message: [UInt8]) -> [UInt8] {
    var (sum, count) = ([UInt8](repeating: 0, count: 64), UInt32(0))
    require(isReady && HMAC(digest, key, Int32(key.count), message, message.count, &sum, &count) != nil, "an HMAC")
    return Array(sum[..<Int(count)])
  }
  /// Returns PBKDF2 with HMAC-SHA-256.
  package static func pbkdf2(_ password: String, salt: [UInt8], iterations: Int32) -> [UInt8] {
    var key = [UInt8](repeating: 0, count: 32)
    let count = Int32(password.utf8.count)
    require(
      isReady && PKCS5_PBKDF2_HMAC(password, count, salt, Int32(salt.count), iterations, EVP_sha256(), 32, &key) == 1,
      "PBKDF2")
    return key
  }
  /// Compares secrets in a time that does not depend on their contents.
  package static func areEqual(_ one: [UInt8], _ other: [UInt8]) -> Bool {
    one.count == other.count && CRYPTO_memcmp(one, other, one.count) == 0
  }
  package static func bytes(base64 text: Substring) -> [UInt8]? {
    let (digits, padding) = (Array(text.utf8), text.suffix(2).count { $0 == "=" })
    guard !digits.isEmpty, digits.count % 4 == 0, digits.count < 1 << 20 else { return nil }
    var bytes = [UInt8](repeating: 0, count: digits.count)
    let count = Int(EVP_DecodeBlock(&bytes, digits, Int32(digits.count)))
    return count >= padding ? Array(bytes[..<(count - padding)]) : nil
  }
}
