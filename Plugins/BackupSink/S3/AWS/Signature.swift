#if S3
  import BorealisCrypto
  import BorealisParsing
  import BorealisSystem
  import CBorealisCrypto

  /// Signs requests with AWS Signature Version 4.
  ///
  /// libcurl's own signing is not used, because the libcurl of Debian 12 signs query strings incorrectly.
  struct Signature {
    let credentials: AWSCredentials
    /// The signing name of the service, such as `s3` or `sts`.
    let service: String
    let region: String
    /// Seconds since 1970.
    let time: Int

    /// The headers of a request together with those that sign it; `path` and `query` are encoded already.
    func headers(
      method: String, path: String, query: String, headers: [String: String], body: [UInt8]
    ) -> [String: String] {
      let (stamp, digest) = (stamp, Crypto.sha256(body).hexDigits)
      var headers = headers
      headers["x-amz-date"] = stamp
      headers["x-amz-content-sha256"] = digest
      headers["x-amz-security-token"] = credentials.sessionToken
      let sorted = headers.sorted { $0.key < $1.key }
      let names = sorted.map(\.key).joined(separator: ";")
      let scope = [String(stamp.prefix(8)), region, service, "aws4_request"]
      let signature = RequestSigning.signature(
        of: (method, path, query), headers: sorted, bodyDigest: digest, stamp: stamp, scope: scope,
        secret: credentials.secretKey)
      let credential = ([credentials.accessKey] + scope).joined(separator: "/")
      headers["authorization"] =
        "\(RequestSigning.algorithm) Credential=\(credential), SignedHeaders=\(names), Signature=\(signature)"
      return headers
    }

    /// The time as 20130524T000000Z.
    private var stamp: String { BasicTimestamp.text(time) }

    /// Returns the value of `Content-MD5`, or nil if the system forbids MD5.
    static func contentMD5(_ body: [UInt8]) -> String? {
      let sum = digest(body, EVP_md5())
      var text = [UInt8](repeating: 0, count: 32)
      let count = Int(EVP_EncodeBlock(&text, sum, Int32(sum.count)))
      return sum.isEmpty ? nil : String(decoding: text[..<count], as: UTF8.self)
    }

    /// The SHA-1 digest of a text in hexadecimal digits, by which the AWS CLI names the files of its cache.
    static func sha1(_ text: String) -> String { digest(Array(text.utf8), EVP_sha1()).hexDigits }

    private static func digest(_ bytes: [UInt8], _ kind: OpaquePointer?) -> [UInt8] {
      var (sum, count) = ([UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE)), UInt32(0))
      return EVP_Digest(bytes, bytes.count, &sum, &count, kind, nil) == 1 ? Array(sum[..<Int(count)]) : []
    }
  }
#endif
