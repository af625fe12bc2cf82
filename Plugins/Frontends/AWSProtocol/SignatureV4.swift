#if API
  import BorealisCrypto
  import BorealisParsing
  import BorealisSystem
  import Foundation
  import NIOHTTP1

  /// The AWS Signature Version 4 in a request's `Authorization` header.
  struct SignatureV4 {
    private static let algorithm = RequestSigning.algorithm
    private static let skewSecondsMax = 15.0 * 60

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
      guard let time = BasicTimestamp.seconds(stamp).map({ Double($0) }), stamp.prefix(8) == scope[0] else {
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
      guard let pairs = try? QueryCodec.pairs(Array(request.query.utf8)) else {
        throw Self.incomplete("The query string is not correctly percent-encoded.")
      }
      let query = pairs.map { (RequestSigning.escaped($0.key), RequestSigning.escaped($0.value)) }.sorted { $0 < $1 }
      let headers = signedHeaders.map { name in
        let values = request.head.headers[name].map { $0.split { $0 == " " || $0 == "\t" }.joined(separator: " ") }
        return (name, values.joined(separator: ","))
      }
      let path = RequestSigning.escaped(request.path.utf8, keeping: "/")
      let expected = RequestSigning.signature(
        of: (request.head.method.rawValue, path, query.map { "\($0)=\($1)" }.joined(separator: "&")), headers: headers,
        bodyDigest: Crypto.sha256(request.body).hexDigits, stamp: stamp, scope: scope, secret: secret)
      guard Crypto.areEqual(Array(expected.utf8), signature) else {
        throw Self.mismatch(
          "The request signature we calculated does not match the signature you provided. Check the secret access key.")
      }
    }

    private static func incomplete(_ message: String) -> AWSError { AWSError("IncompleteSignature", message) }
    private static func mismatch(_ message: String) -> AWSError {
      AWSError("SignatureDoesNotMatch", message, status: 403)
    }
  }

  extension HTTPRequest {
    /// The Region for which the request is signed, or nil if it is not; the signature has not been verified.
    package var signedRegion: String? { (try? SignatureV4(head.headers, now: Date().timeIntervalSince1970))?.region }
  }
#endif
