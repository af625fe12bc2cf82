import BorealisCrypto

/// The server's side of SCRAM-SHA-256 without channel binding (RFC 5802), which recovers the client's key.
///
/// That key, the RFC's `ClientKey`, is enough to log in to a server that has the same verifier (stored password hash).
/// The connection proxy can therefore log in for the client without knowing the password.
struct ScramServer {
  static let mechanism = "SCRAM-SHA-256"

  /// The reply to the client's first message.
  let challenge: String
  private let verifier: ScramVerifier
  private let nonce: String
  private let header: String
  private let opening: String

  init?(_ first: String, _ verifier: ScramVerifier) {
    let parts = first.utf8.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false).map(Substring.init)
    guard parts.count >= 4, ["n", "y"].contains(parts[0]), parts[1].isEmpty, parts[3].hasPrefix("r=") else {
      return nil
    }
    (self.verifier, header, opening) = (verifier, parts[0] + ",,", parts[2...].joined(separator: ","))
    nonce = parts[3] + Crypto.base64(Crypto.random(18))
    challenge = "\(nonce),s=\(Crypto.base64(verifier.salt)),i=\(verifier.iterations)"
  }
  /// Returns the client's key and the last reply if the client's last message proves that it knows the password.
  func verify(_ last: String) -> (clientKey: [UInt8], reply: String)? {
    let start = "c=\(Crypto.base64(Array(header.utf8))),\(nonce)"
    guard last.hasPrefix(start + ",p="), let proof = Crypto.bytes(base64: last.dropFirst(start.count + 3)) else {
      return nil
    }
    let transcript = "\(opening),\(challenge),\(start)"
    let clientKey = zip(proof, Crypto.hmac(verifier.storedKey, transcript)).map { $0 ^ $1 }
    guard verifier.matches(clientKey: clientKey) else { return nil }
    return (clientKey, "v=" + Crypto.base64(Crypto.hmac(verifier.serverKey, transcript)))
  }
}

/// The client's side of SCRAM-SHA-256, with a key that `ScramServer` has recovered.
struct ScramClient {
  private let opening = "n=,r=" + Crypto.base64(Crypto.random(18))
  /// The final message with which the server proves that it has the verifier; nil before `answer`.
  private(set) var expectedSignature: String?

  var first: String { "n,," + opening }

  mutating func answer(_ challenge: String, clientKey: [UInt8], _ verifier: ScramVerifier) -> String {
    let start = "c=biws," + challenge.prefix { $0 != "," }
    let transcript = "\(opening),\(challenge),\(start)"
    expectedSignature = "v=" + Crypto.base64(Crypto.hmac(verifier.serverKey, transcript))
    return start + ",p=" + Crypto.base64(zip(clientKey, Crypto.hmac(verifier.storedKey, transcript)).map { $0 ^ $1 })
  }
}
