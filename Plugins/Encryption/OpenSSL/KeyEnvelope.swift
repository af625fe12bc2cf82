import BorealisCrypto

/// A wrapped (encrypted) data key and a salt, from which the key of one node, backup or folder of secrets is derived.
///
/// The encoding is the version (1 byte), the salt (32), the check value (16), the length of `keyName` (2, little
/// endian), `keyName`, the wrapped key, and the first 8 bytes of the SHA-256 of all preceding bytes.
struct KeyEnvelope: Hashable, Sendable {
  private static let version: UInt8 = 1

  let salt: [UInt8]
  /// A value that identifies the derived key, and stays the same when a key rotation wraps the data key again.
  let check: [UInt8]
  /// The name of the user's key with which the data key is wrapped.
  var keyName: String
  var wrappedKey: [UInt8]

  init(dataKey: [UInt8], keyName: String, wrappedKey: [UInt8]) {
    let salt = Crypto.random(32)
    (self.salt, check) = (salt, Self.check(of: dataKey, salt: salt))
    (self.keyName, self.wrappedKey) = (keyName, wrappedKey)
  }
  /// Decodes an envelope, or returns nil if it is damaged.
  init?(_ bytes: [UInt8]) {
    let body = Array(bytes.dropLast(8))
    guard body.count > 51, body[0] == Self.version, Crypto.sha256(body).starts(with: bytes.suffix(8)) else {
      return nil
    }
    let end = 51 + Int(body[49]) + Int(body[50]) << 8
    guard end <= body.count else { return nil }
    (salt, check) = (Array(body[1..<33]), Array(body[33..<49]))
    (keyName, wrappedKey) = (String(decoding: body[51..<end], as: UTF8.self), Array(body[end...]))
  }
  var bytes: [UInt8] {
    let name = Array(keyName.utf8)
    let body = [Self.version] + salt + check + [UInt8(name.count & 255), UInt8(name.count >> 8)] + name + wrappedKey
    return body + Crypto.sha256(body).prefix(8)
  }

  private static func check(of dataKey: [UInt8], salt: [UInt8]) -> [UInt8] {
    Array(Crypto.derive(from: dataKey, purpose: "check", salt: salt).prefix(16))
  }
  func belongs(to dataKey: [UInt8]) -> Bool { Crypto.areEqual(check, Self.check(of: dataKey, salt: salt)) }
  func sectorCipher(_ dataKey: [UInt8]) -> XTSCipher {
    XTSCipher(key: Crypto.derive(from: dataKey, purpose: "sectors", salt: salt))
  }
  func messageCipher(_ dataKey: [UInt8]) -> SIVCipher {
    SIVCipher(key: Crypto.derive(from: dataKey, purpose: "messages", salt: salt))
  }
}
