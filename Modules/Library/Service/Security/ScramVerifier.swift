import BorealisCrypto
import Foundation

/// A password as PostgreSQL stores it: `SCRAM-SHA-256$ITERATIONS:SALT$STOREDKEY:SERVERKEY` (RFC 5803).
struct ScramVerifier: Equatable {
  private let iterations: Int32
  private let salt: [UInt8]
  private let storedKey: [UInt8]

  init?(_ text: String) {
    let parts = text.split { $0 == "$" || $0 == ":" }
    guard parts.count == 5, parts[0] == "SCRAM-SHA-256", let iterations = Int32(parts[1]),
      (1...1_000_000).contains(iterations), let salt = Crypto.bytes(base64: parts[2]),
      let storedKey = Crypto.bytes(base64: parts[3])
    else { return nil }
    self.iterations = iterations
    self.salt = salt
    self.storedKey = storedKey
  }
  /// Returns whether a password fits, as it is or in the normal form that PostgreSQL hashes; blocks.
  func matches(_ password: String) -> Bool {
    let forms =
      [password] + (password.allSatisfy(\.isASCII) ? [] : [password.precomposedStringWithCompatibilityMapping])
    return forms.contains { form in
      let clientKey = Crypto.hmac(Crypto.pbkdf2(form, salt: salt, iterations: iterations), "Client Key")
      return Crypto.areEqual(Crypto.sha256(clientKey), storedKey)
    }
  }
}
