import BorealisSystem

/// AWS Signature Version 4, for signing requests and for verifying requests and IAM database authentication tokens.
package enum RequestSigning {
  package static let algorithm = "AWS4-HMAC-SHA256"

  /// Returns the signature of a request in hexadecimal digits.
  ///
  /// - Parameters:
  ///   - target: The method, the encoded path and the canonical query.
  ///   - headers: The signed headers, in the order of their names.
  ///   - bodyDigest: The SHA-256 digest of the body in hexadecimal digits.
  ///   - stamp: The time in the form `20260131T120000Z`.
  ///   - scope: The day, the Region, the service and the word `aws4_request`.
  ///   - secret: The secret access key.
  /// - Returns: 64 lowercase digits.
  package static func signature(
    of target: (method: String, path: String, query: String), headers: [(key: String, value: String)],
    bodyDigest: String, stamp: String, scope: [String], secret: String
  ) -> String {
    let request = [
      target.method, target.path, target.query, headers.map { "\($0.key):\($0.value)\n" }.joined(),
      headers.map(\.key).joined(separator: ";"), bodyDigest,
    ]
    let digest = Crypto.sha256(Array(request.joined(separator: "\n").utf8)).hexDigits
    let text = [algorithm, stamp, scope.joined(separator: "/"), digest].joined(separator: "\n")
    return (scope + [text]).reduce(Array("AWS4\(secret)".utf8), Crypto.hmac).hexDigits
  }
  /// Encodes the fields of a query or a form, in the order of their names.
  package static func query(_ fields: [String: String]) -> String {
    fields.sorted { $0.key < $1.key }.map { "\($0.key)=\(escaped($0.value.utf8))" }.joined(separator: "&")
  }
  /// Percent-encodes everything but letters, digits, `-._~` and `others`.
  package static func escaped(_ bytes: some Sequence<UInt8>, keeping others: String = "") -> String {
    let kept = Array("-._~\(others)".utf8)
    return bytes.map { byte in
      let isPlain = (97...122).contains(byte | 32) || (48...57).contains(byte) || kept.contains(byte)
      return isPlain ? String(Unicode.Scalar(byte)) : "%" + [byte].uppercaseHexDigits
    }.joined()
  }
}
