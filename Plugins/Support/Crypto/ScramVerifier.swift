/// A password as PostgreSQL stores it: `SCRAM-SHA-256$ITERATIONS:SALT$STOREDKEY:SERVERKEY` (RFC 5803).
package struct ScramVerifier: Equatable, Sendable {
  package let iterations: Int32
  package let salt: [UInt8]
  package let storedKey: [UInt8]
  package let serverKey: [UInt8]

  package init?(_ text: String) {
    let parts = text.split { $0 == "$" || $0 == ":" }
    guard parts.count == 5, parts[0] == "SCRAM-SHA-256", let iterations = Int32(parts[1]),
      (1...1_000_000).contains(iterations), let salt = Crypto.bytes(base64: parts[2]),
      let storedKey = Crypto.bytes(base64: parts[3]), let serverKey = Crypto.bytes(base64: parts[4])
    else { return nil }
    (self.iterations, self.salt, self.storedKey, self.serverKey) = (iterations, salt, storedKey, serverKey)
  }
  /// Creates a verifier that matches no password.
  ///
  /// It lets the login of an unknown role fail in the same way as a login with a wrong password.
  package init(unmatchedWith salt: [UInt8]) {
    (iterations, self.salt, storedKey, serverKey) = (4096, salt, Crypto.random(32), Crypto.random(32))
  }
  /// Returns whether a password matches without SASLprep normalization; blocks.
  package func matches(exactly password: String) -> Bool {
    matches(clientKey: Crypto.hmac(Crypto.pbkdf2(password, salt: salt, iterations: iterations), "Client Key"))
  }
  package func matches(clientKey: [UInt8]) -> Bool { Crypto.areEqual(Crypto.sha256(clientKey), storedKey) }
}
