#if API
  import CBorealisAWSProtocol
  import NIOHTTP1

  /// The AWS Signature Version 4 in a request's `Authorization` header.
  struct SignatureV4 {
    private static let algorithm = "AWS4-HMAC-SHA256"
    private static let skewSecondsMax = 15.0 * 60
    private static let libraryIsReady: Void = borealis_aws_begin()

    let accessKey: String
    /// The day, the Region, the service and the word `aws4_request`.
    private let scope: [String]
    private let signedHeaders: [String]
    private let signature: [UInt8]
    private let stamp: String
    var region: String { scope[1] }
    var service: String { scope[2] }

    /// Parses the headers, and checks everything that does not need the secret key.
    init(_ headers: HTTPHeaders, now: Double) throws(AWSError) {
      guard let header = headers.first(name: "authorization") else {
        throw AWSError(
          "MissingAuthenticationToken",
          "The request is not signed. Sign it with Signature Version 4 in the Authorization header.", status: 403)
      }
      var fields: [Substring: Substring] = [:]
      for field in header.dropFirst(Self.algorithm.count).split(whereSeparator: { $0 == "," || $0 == " " }) {
        let name = field.prefix { $0 != "=" }
        fields[name] = field.dropFirst(name.count + 1)
      }
      let credential = (fields["Credential"] ?? "").split(separator: "/").map(String.init)
      guard header.hasPrefix(Self.algorithm + " "), credential.count == 5, credential[4] == "aws4_request",
        let names = fields["SignedHeaders"], let signature = fields["Signature"]
      else {
        throw Self.incomplete(
          "The Authorization header must name \(Self.algorithm) and have Credential, SignedHeaders and Signature.")
      }
      (accessKey, scope) = (credential[0], Array(credential[1...]))
      (signedHeaders, self.signature) = (names.split(separator: ";").map(String.init), Array(signature.utf8))
      stamp = headers.first(name: "x-amz-date") ?? ""
      try check(headers, now: now)
    }

    private func check(_ headers: HTTPHeaders, now: Double) throws(AWSError) {
      let needed = ["host", "x-amz-date"] + (headers.contains(name: "x-amz-target") ? ["x-amz-target"] : [])
      if let name = needed.first(where: { !signedHeaders.contains($0) || headers[$0].count != 1 }) {
        throw Self.incomplete("The request must have one \(name) header, and the signature must include it.")
      }
      guard signedHeaders.count <= 64, Set(signedHeaders.map { $0.lowercased() }).count == signedHeaders.count else {
        throw Self.incomplete("SignedHeaders must list at most 64 headers, and each of them once.")
      }
      guard let time = WireTime.seconds(basic: stamp), stamp.prefix(8) == scope[0] else {
        throw Self.incomplete("X-Amz-Date must have the form 20260131T120000Z, with the day that Credential names.")
      }
      guard abs(time - now) <= Self.skewSecondsMax else {
        throw Self.mismatch(
          "Signature expired or not yet current: \(stamp) differs from the server's time, \(WireTime.iso8601(now)), "
            + "by more than 15 minutes. Correct the clock.")
      }
      let name = Array(region.utf8)
      guard name.count <= 32, name.allSatisfy({ (97...122).contains($0) || (48...57).contains($0) || $0 == 45 }),
        name.first ?? 0 >= 97, name.last != 45
      else {
        throw Self.mismatch(
          "The Region \(InputError.excerpt(region)) is invalid. Use a name such as eu-west-1, with at most 32 "
            + "lowercase letters, digits and hyphens.")
      }
    }

    /// Throws unless the request was signed with `secret`; the comparison takes constant time.
    func verify(_ request: HTTPRequest, secret: String) throws(AWSError) {
      Self.libraryIsReady
      guard let pairs = try? QueryCodec.pairs(Array(request.query.utf8)) else {
        throw Self.incomplete("The query string is not correctly percent-encoded.")
      }
      let query = pairs.map { (Self.escape($0.key), Self.escape($0.value)) }.sorted { $0 < $1 }
      let headers = signedHeaders.map { name in
        let values = request.head.headers[name].map { $0.split { $0 == " " || $0 == "\t" }.joined(separator: " ") }
        return "\(name):\(values.joined(separator: ","))\n"
      }
      let canonical = [
        request.head.method.rawValue, Self.escape(Array(request.path.utf8), keeping: "/"),
        query.map { "\($0)=\($1)" }.joined(separator: "&"), headers.joined(), signedHeaders.joined(separator: ";"),
        Self.digest(request.body) ?? "",
      ].joined(separator: "\n")
      let text = [Self.algorithm, stamp, scope.joined(separator: "/"), Self.digest(Array(canonical.utf8)) ?? ""]
      var key: [UInt8]? = Array("AWS4\(secret)".utf8)
      for part in scope + [text.joined(separator: "\n")] { key = key.flatMap { Self.hmac(key: $0, part) } }
      guard let expected = key.map({ Array($0.map(\.hex).joined().utf8) }), expected.count == signature.count,
        CRYPTO_memcmp(expected, signature, expected.count) == 0
      else {
        throw Self.mismatch(
          "The request signature we calculated does not match the signature you provided. Check the secret access key.")
      }
    }

    private static func escape(_ bytes: [UInt8], keeping others: String = "") -> String {
      let kept = Array("-._~\(others)".utf8)
      return bytes.map { byte in
        let isPlain = (48...57).contains(byte) || (97...122).contains(byte | 32) || kept.contains(byte)
        return isPlain ? String(Unicode.Scalar(byte)) : "%" + byte.hex.uppercased()
      }.joined()
    }
    private static func digest(_ bytes: [UInt8]) -> String? {
      var sum = [UInt8](repeating: 0, count: 32)
      return EVP_Digest(bytes, bytes.count, &sum, nil, EVP_sha256(), nil) == 1 ? sum.map(\.hex).joined() : nil
    }
    private static func hmac(key: [UInt8], _ text: String) -> [UInt8]? {
      var sum = [UInt8](repeating: 0, count: 32)
      return HMAC(EVP_sha256(), key, Int32(key.count), Array(text.utf8), text.utf8.count, &sum, nil) == nil ? nil : sum
    }
    private static func incomplete(_ message: String) -> AWSError { AWSError("IncompleteSignature", message) }
    private static func mismatch(_ message: String) -> AWSError {
      AWSError("SignatureDoesNotMatch", message, status: 403)
    }
  }
#endif
