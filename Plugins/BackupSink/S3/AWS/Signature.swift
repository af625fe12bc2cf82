#if S3
  import BorealisSystem
  import CBorealisS3

  /// Signature Version 4, made here because the libcurl of Debian 12 signs queries wrongly.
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
      let (stamp, digest) = (stamp, Self.hex(Self.digest(body, EVP_sha256())))
      var headers = headers
      headers["x-amz-date"] = stamp
      headers["x-amz-content-sha256"] = digest
      headers["x-amz-security-token"] = credentials.sessionToken
      let sorted = headers.sorted { $0.key < $1.key }
      let names = sorted.map(\.key).joined(separator: ";")
      let request = [method, path, query, sorted.map { "\($0.key):\($0.value)\n" }.joined(), names, digest]
      let hashed = Self.hex(Self.digest(Array(request.joined(separator: "\n").utf8), EVP_sha256()))
      let scope = [String(stamp.prefix(8)), region, service, "aws4_request"]
      let key = scope.reduce(Array("AWS4\(credentials.secretKey)".utf8), Self.hmac)
      let text = ["AWS4-HMAC-SHA256", stamp, scope.joined(separator: "/"), hashed].joined(separator: "\n")
      let credential = ([credentials.accessKey] + scope).joined(separator: "/")
      headers["authorization"] =
        "AWS4-HMAC-SHA256 Credential=\(credential), SignedHeaders=\(names), Signature=\(Self.hex(Self.hmac(key, text)))"
      return headers
    }

    /// The time as 20130524T000000Z.
    private var stamp: String {
      var (seconds, parts) = (time_t(time), tm())
      gmtime_r(&seconds, &parts)
      func two(_ number: Int32) -> String { (number < 10 ? "0" : "") + String(number) }
      let day = String(parts.tm_year + 1900) + two(parts.tm_mon + 1) + two(parts.tm_mday)
      return "\(day)T\(two(parts.tm_hour))\(two(parts.tm_min))\(two(parts.tm_sec))Z"
    }

    /// The value of `Content-MD5`; nil where the system forbids MD5.
    static func contentMD5(_ body: [UInt8]) -> String? {
      let sum = digest(body, EVP_md5())
      var text = [UInt8](repeating: 0, count: 32)
      let count = Int(EVP_EncodeBlock(&text, sum, Int32(sum.count)))
      return sum.isEmpty ? nil : String(decoding: text[..<count], as: UTF8.self)
    }

    /// The SHA-1 digest of a text in hexadecimal digits, by which the AWS CLI names the files of its cache.
    static func sha1(_ text: String) -> String { hex(digest(Array(text.utf8), EVP_sha1())) }

    /// Encodes the fields of a query or a form, in the order of their names.
    static func encode(fields: [String: String]) -> String {
      fields.sorted { $0.key < $1.key }.map { "\($0.key)=\(encode($0.value))" }.joined(separator: "&")
    }

    /// Percent-encodes everything but letters, digits and `-._~`, as the signature demands.
    static func encode(_ text: String, keepingSlashes: Bool = false) -> String {
      text.utf8.map { byte in
        let isPlain = (97...122).contains(byte | 32) || (48...57).contains(byte) || "-._~".utf8.contains(byte)
        return isPlain || keepingSlashes && byte == 47 ? String(UnicodeScalar(byte)) : "%" + hex([byte]).uppercased()
      }.joined()
    }

    private static func digest(_ bytes: [UInt8], _ kind: OpaquePointer?) -> [UInt8] {
      var (sum, count) = ([UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE)), UInt32(0))
      return EVP_Digest(bytes, bytes.count, &sum, &count, kind, nil) == 1 ? Array(sum[..<Int(count)]) : []
    }

    private static func hmac(_ key: [UInt8], _ text: String) -> [UInt8] {
      var sum = [UInt8](repeating: 0, count: 32)
      HMAC(EVP_sha256(), key, Int32(key.count), Array(text.utf8), text.utf8.count, &sum, nil)
      return sum
    }

    private static func hex(_ bytes: [UInt8]) -> String {
      bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
  }
#endif
