import BorealisCrypto
import BorealisParsing
import BorealisSystem
import Foundation

/// The token of `aws rds generate-db-auth-token`, which is a URL that is signed with Signature Version 4.
struct LoginToken {
  /// The reason for a refusal, which appears in the server's log and is not sent to the client.
  struct Refusal: Error, Equatable { let reason: String }
  /// The longest lifetime of a token, and the tolerated difference between clocks, in seconds.
  private static let (lifetimeMax, clockSkew) = (900, 300)

  let host: String
  let port: UInt16
  private let authority: String
  private var fields: [String: String] = [:]

  init(_ text: String) throws(Refusal) {
    let malformed = Refusal(reason: "the password is not an IAM authentication token")
    guard let question = text.firstIndex(of: "?") else { throw malformed }
    authority = String(text[..<question].prefix { $0 != "/" })
    guard let colon = authority.lastIndex(of: ":"), let port = UInt16(authority[colon...].dropFirst()),
      ["", "/"].contains(text[..<question].dropFirst(authority.count))
    else { throw malformed }
    host = authority[..<colon].lowercased().filter { $0 != "[" && $0 != "]" }
    self.port = port
    for pair in text[question...].dropFirst().split(separator: "&") {
      let name = pair.prefix { $0 != "=" }
      guard let value = String(pair.dropFirst(name.count + 1)).removingPercentEncoding,
        fields.updateValue(value, forKey: String(name)) == nil
      else { throw malformed }
    }
  }

  /// Checks the token's form, signature, user and lifetime; `now` is in seconds since 1970.
  ///
  /// The caller must check that `host` and `port` belong to the cluster.
  ///
  /// An expired token is accepted only if `isStillInUse` returns true. The connection proxy needs this exception,
  /// because it opens new server connections with the token with which a client logged in earlier.
  func verify(for user: String, keys: [String: AccessKeys.Key], now: Int, isStillInUse: () -> Bool = { false })
    throws(Refusal)
  {
    let scope = fields["X-Amz-Credential"]?.split(separator: "/").map(String.init) ?? []
    guard fields["Action"] == "connect", fields["X-Amz-Algorithm"] == RequestSigning.algorithm,
      fields["X-Amz-SignedHeaders"] == "host", scope.count == 5, scope[3...] == ["rds-db", "aws4_request"],
      let stamp = fields["X-Amz-Date"], stamp.prefix(8) == scope[1], let signed = BasicTimestamp.seconds(stamp),
      let lifetime = fields["X-Amz-Expires"].flatMap({ Int($0) }), lifetime > 0
    else { throw Refusal(reason: "the token is not one for a database login") }
    guard let key = keys[scope[0]] else { throw Refusal(reason: "the token's access key is unknown") }
    let given = Array((fields["X-Amz-Signature"] ?? "").utf8)
    guard signatures(key.secret, stamp, Array(scope[1...])).contains(where: { Crypto.areEqual($0, given) }) else {
      throw Refusal(reason: "the token's signature is not valid")
    }
    // Bytes are compared, because `==` treats canonically equivalent Unicode names as equal and the database does not.
    guard fields["DBUser"]?.utf8.elementsEqual(user.utf8) == true else {
      throw Refusal(reason: "the token was made for another user")
    }
    guard key.databaseUsers?.contains(where: { $0.utf8.elementsEqual(user.utf8) }) ?? true else {
      throw Refusal(reason: "the user is not in database_users of the token's access key")
    }
    guard now <= signed + min(lifetime, Self.lifetimeMax) || isStillInUse() else {
      throw Refusal(reason: "the token has expired")
    }
    guard signed <= now + Self.clockSkew else {
      throw Refusal(reason: "the token is from the future; check the clocks")
    }
  }

  /// Returns the two valid signatures, because some AWS SDKs sign the host as given and others sign it in lowercase.
  private func signatures(_ secret: String, _ stamp: String, _ scope: [String]) -> [[UInt8]] {
    let query = RequestSigning.query(fields.filter { $0.key != "X-Amz-Signature" })
    return [authority, authority.lowercased()].map { host in
      let signature = RequestSigning.signature(
        of: ("GET", "/", query), headers: [("host", host)], bodyDigest: Crypto.sha256([]).hexDigits, stamp: stamp,
        scope: scope, secret: secret)
      return Array(signature.utf8)
    }
  }
}
