#if S3
  import BorealisBackupSink
  import BorealisHTTPClient
  import BorealisSystem

  /// A response with which the store refuses a request.
  struct S3Refusal {
    static let archiveAdvice = """
      restore them with `aws s3api restore-object`, and remove the lifecycle rule or the archive tier that applies to \
      the backup
      """
    private static let transient = [
      "SlowDown", "InternalError", "RequestTimeout", "OperationAborted", "IncompleteBody", "BadDigest",
      "XAmzContentSHA256Mismatch",
    ]

    let response: HTTPResponse
    private let document: ParsedXML?
    /// The store's error code, or an empty string if it has sent none.
    private let errorCode: String

    /// Returns nil for a success, and for two failures that the caller interprets: 416 to a ranged GET, and 404 to
    /// HEAD.
    init?(_ response: HTTPResponse, to request: S3Client.Request) {
      let isSuccess = [200, 201, 204, 206].contains(response.status)
      if request.method == "GET", isSuccess || response.status == 416 && request.range != nil { return nil }
      // The response to HEAD has no body that could tell a missing object from other failures, so the caller has to
      // interpret a 404.
      if request.method == "HEAD", response.status == 404 { return nil }
      // Some stores send the status 200 before they have finished, and then report a failure in the body.
      let document = ParsedXML(response.body).all("Error").first
      if isSuccess, document == nil, !response.body.contains(text: "<Error>") { return nil }
      (self.response, self.document, errorCode) = (response, document, document?["Code"] ?? "")
    }

    var isClockSkew: Bool { errorCode == "RequestTimeTooSkewed" }
    var isExpiredToken: Bool { ["ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired"].contains(errorCode) }

    var code: BackupSinkError.Code {
      let status = response.status
      // Only the store's own code counts: the 404 of a proxy or of a wrong endpoint says nothing about the object.
      if errorCode == "NoSuchKey" { return .notFound }
      // The object exists, but cannot be read while it is in an archive storage class. With `.notFound`, a snapshot or
      // hold in such a class would be mistaken for a deleted one.
      if errorCode == "InvalidObjectState" { return .damaged }
      if status == 507 || errorCode.hasSuffix("QuotaExceeded") || errorCode.hasSuffix("StorageFull") { return .full }
      if isClockSkew || isExpiredToken || Self.transient.contains(errorCode) { return .unavailable }
      if [200, 408, 429].contains(status) || status >= 500 && status != 501 { return .unavailable }
      return ["KeyTooLongError", "EntityTooLarge"].contains(errorCode) || status == 413 ? .invalid : .denied
    }

    /// The sink's error, which says what to do and contains no secret.
    func error(
      for name: String, at address: BucketAddress, _ options: S3BackupSink.Options, _ keys: AWSCredentials
    ) -> BackupSinkError {
      guard errorCode != "NoSuchBucket" else {
        return BackupSinkError(
          code, "", "the bucket \(address.url) does not exist; create the bucket '\(options.bucket)' first")
      }
      // Only the code and the message are shown, because other fields can repeat the request's session token.
      let message = keys.hidden(
        in: [errorCode, document?["Message"] ?? ""].filter { !$0.isEmpty }.joined(separator: ": "))
      var detail =
        "\(address.url) returned HTTP \(response.status)" + (message.isEmpty ? "" : " \(message.prefix(300))")
      if let region = response.headers["x-amz-bucket-region"] ?? document?["Region"], region != options.region {
        detail += "; the bucket is in region \(keys.hidden(in: region).prefix(40)), so set AWS_REGION to that region"
        if options.isRegionSaved { detail += " and specify the destination again as s3://BUCKET/PREFIX" }
      } else if errorCode == "SignatureDoesNotMatch" || errorCode == "InvalidAccessKeyId" {
        detail += "; check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the credentials of the profile"
      } else if errorCode == "InvalidObjectState" {
        detail += "; objects of the backup are in an archive storage class, so " + Self.archiveAdvice
      } else if isClockSkew {
        detail += "; this machine's clock differs from the store's, so synchronize the clocks with NTP"
      } else if isExpiredToken {
        detail += "; the session token has expired, so renew the credentials, or use a role that can be renewed"
      }
      return BackupSinkError(code, name, detail.asOneLine)
    }
  }
#endif
