import BorealisCrypto
import BorealisSystem
import CBorealisCrypto

/// Encrypts and authenticates a text under a password, with AES-256-SIV and a key from PBKDF2-SHA256; all calls block.
package enum SealedText {
  private static let (prefix, saltBytes) = ("2:", 16)

  package static func seal(_ text: String, password: String) -> String {
    let salt = Crypto.random(saltBytes)
    return prefix + (salt + cipher(password, salt).seal(Array(text.utf8), context: "password")).hexDigits
  }
  /// Returns the original text, or nil if the password is wrong or `sealed` is damaged.
  package static func open(_ sealed: String, password: String) -> String? {
    let bytes =
      sealed.hasPrefix(prefix)
      ? [UInt8](hexDigits: sealed.dropFirst(prefix.count)).flatMap {
        cipher(password, Array($0.prefix(saltBytes))).open(Array($0.dropFirst(saltBytes)), context: "password")
      } : openVersion1(sealed, password: password)
    return bytes.flatMap { String(validating: $0, as: UTF8.self) }
  }
  private static func cipher(_ password: String, _ salt: [UInt8]) -> SIVCipher {
    SIVCipher(
      key: Crypto.derive(from: Crypto.pbkdf2(password, salt: salt, iterations: 600_000), purpose: "sealed text"))
  }

  /// Decrypts the earlier format, which has no `prefix`.
  ///
  /// In that format, the text was encoded in Base64, and then passed through
  /// `openssl enc -aes-256-cbc -pbkdf2 -iter 100000 -a`, whose output is Base64 too.
  private static func openVersion1(_ sealed: String, password: String) -> [UInt8]? {
    guard let bytes = Crypto.bytes(base64: sealed.filter { !$0.isNewline }[...]), bytes.count > 16 else { return nil }
    let key = Crypto.pbkdf2(password, salt: Array(bytes[8..<16]), iterations: 100_000, count: 48)
    let context = EVP_CIPHER_CTX_new()
    defer { EVP_CIPHER_CTX_free(context) }
    var text = [UInt8](repeating: 0, count: bytes.count)
    var tail = [UInt8](repeating: 0, count: 16)
    var counts: (text: Int32, tail: Int32) = (0, 0)
    guard EVP_DecryptInit_ex(context, EVP_aes_256_cbc(), nil, key, Array(key[32...])) == 1,
      EVP_DecryptUpdate(context, &text, &counts.text, Array(bytes[16...]), Int32(bytes.count - 16)) == 1,
      EVP_DecryptFinal_ex(context, &tail, &counts.tail) == 1
    else {
      ERR_clear_error()
      return nil
    }
    return Crypto.bytes(
      base64: String(decoding: text[..<Int(counts.text)] + tail[..<Int(counts.tail)], as: UTF8.self)[...])
  }
}
