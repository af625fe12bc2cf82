#if S3
  import BorealisBackupSink
  import BorealisCrypto
  import BorealisHTTPClient
  import Foundation

  extension S3BackupSink {
    /// The credentials that sign requests.
    ///
    /// Printing or dumping them does not reveal the keys.
    public struct Credentials: Hashable, Sendable, CustomStringConvertible, CustomReflectable {
      let accessKey: String
      let secretKey: String
      let sessionToken: String?

      /// Creates credentials.
      ///
      /// Temporary credentials also need a session token.
      public init(accessKey: String, secretKey: String, sessionToken: String? = nil) {
        (self.accessKey, self.secretKey, self.sessionToken) = (accessKey, secretKey, sessionToken)
      }
      /// A description that omits the keys.
      public var description: String { "S3 credentials" }
      /// A mirror that omits the keys.
      public var customMirror: Mirror { Mirror(self, children: [:]) }

      /// Whether the keys are nonempty, and the access key and session token are valid in an HTTP header.
      var isWellFormed: Bool {
        let texts = [accessKey, sessionToken].compactMap { $0 }
        return !secretKey.isEmpty && texts.allSatisfy { !$0.isEmpty && $0.utf8.allSatisfy { (33...126).contains($0) } }
      }
      /// Returns `text` with the secret key and the session token redacted.
      func hidden(in text: String) -> String {
        [sessionToken, secretKey].compactMap { $0 }.reduce(text) { $0.replacingOccurrences(of: $1, with: "(secret)") }
      }
    }

    /// The addressing style, which determines where a request names the bucket.
    public enum Addressing: String, Hashable, Sendable {
      /// Virtual-hosted style on AWS if the bucket name allows it, and path style otherwise.
      case automatic = "auto"
      /// Path style: `https://HOST/BUCKET/NAME`.
      case path
      /// Virtual-hosted style: `https://BUCKET.HOST/NAME`.
      case virtualHost = "virtual"
    }

    /// The bucket, credentials, timeouts and retry settings of an S3 sink.
    public struct Options: Sendable {
      /// The name of the bucket, which must already exist.
      public var bucket: String
      /// The key prefix within the bucket, which may be empty.
      public var prefix: String
      /// The credentials that sign requests.
      public var credentials: Credentials { didSet { renewal = nil } }
      /// The region that requests are signed for.
      public var region: String
      /// The endpoint, as `https://HOST[:PORT][/PATH]` or the same with `http`, or nil for AWS.
      public var endpoint: String?
      /// The addressing style.
      public var addressing = Addressing.automatic
      /// The path of a file of CA certificates to trust instead of the system's.
      public var certificateAuthorities: String?
      /// Returns new credentials when the store rejects the current ones.
      ///
      /// It is called on a thread that may block.
      public var renewCredentials: (@Sendable () -> Credentials?)? { didSet { renewal = nil } }
      /// The credentials that were found in the environment, with their expiry, and the function that renews them.
      var renewal: (lease: AWSLease, source: AWSCredentialCache.Source)?
      /// Whether the AWS Region is part of the destination's address (`?region=`).
      ///
      /// That value overrides `AWS_REGION`, so the error about a wrong Region also advises removing it from the
      /// address.
      var isRegionSaved = false
      /// The number of times that a request is sent before its error is thrown.
      public var attempts = 5
      /// The maximum backoff after the first attempt.
      ///
      /// It doubles with each further attempt, up to 20 seconds.
      public var firstPause = Duration.milliseconds(200)
      /// The timeout for connecting, and for a connection that transfers no data.
      public var silenceLimit = Duration.seconds(30)
      /// The timeout for one whole attempt.
      public var requestLimit = Duration.seconds(900)
      /// The maximum number of connections.
      ///
      /// Further calls wait for a free one.
      public var connections = 32
      /// The `ADDRESS:PORT` to connect to regardless of the host name, so that tests need no DNS server.
      package var connectingTo: String?

      /// Creates options with the default timeouts and retry settings.
      public init(
        bucket: String, prefix: String = "", credentials: Credentials, region: String = "us-east-1",
        endpoint: String? = nil
      ) {
        (self.bucket, self.prefix, self.credentials) = (bucket, prefix, credentials)
        (self.region, self.endpoint) = (region, endpoint)
      }

      var http: HTTPOptions {
        HTTPOptions(
          silenceLimit: silenceLimit, requestLimit: requestLimit, certificateAuthorities: certificateAuthorities,
          isDirect: connectingTo != nil || endpoint.map(HTTPOptions.isLoopback) == true, connectingTo: connectingTo)
      }
    }
  }

  /// The parts of the address that all requests of a sink share.
  package struct BucketAddress: Sendable {
    let scheme: String
    /// The host, with its port unless that is the scheme's default.
    let host: String
    /// The encoded path of the bucket, without a slash at its end.
    let path: String
    /// The prefix of all keys, which is empty or ends with a slash.
    package let folder: String

    package var url: String { "\(scheme)://\(host)\(path)" }

    /// Validates the options; errors do not quote them, because an address may contain a secret.
    package init(_ options: S3BackupSink.Options) throws(BackupSinkError) {
      func invalid(_ detail: String) -> BackupSinkError { BackupSinkError(.invalid, "", detail) }
      func isWord(_ text: String, _ others: String) -> Bool {
        text.first?.isPunctuation == false
          && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || others.contains($0)) }
      }
      guard isWord(options.bucket, ".-_") else {
        throw invalid(
          "invalid bucket name; use only letters, digits, '.', '-' and '_', and do not put credentials in the "
            + "address")
      }
      guard !options.bucket.hasSuffix("--x-s3") else {
        throw invalid(
          "directory buckets (S3 Express One Zone) are not supported, because they do not list objects in order; use "
            + "a general purpose bucket")
      }
      guard isWord(options.region, "-_") else {
        throw invalid("invalid region name; use only letters, digits, '-' and '_'")
      }
      guard options.credentials.isWellFormed else {
        throw invalid(
          "invalid credentials: a key is empty, or the access key or session token contains whitespace or a "
            + "special character")
      }
      let folders = options.prefix.split(separator: "/")
      guard !folders.contains("."), !folders.contains("..") else {
        throw invalid("invalid prefix: a path component must not be '.' or '..'")
      }
      folder = folders.map { $0 + "/" }.joined()

      let amazon = AWSSettings.amazonEndpoint(host: "s3", region: options.region)
      guard let parts = URLComponents(string: options.endpoint ?? amazon), let scheme = parts.scheme?.lowercased(),
        scheme == "http" || scheme == "https", let name = parts.encodedHost?.lowercased(), !name.isEmpty,
        parts.user == nil, parts.query == nil, parts.fragment == nil, (1...65535).contains(parts.port ?? 1)
      else {
        throw invalid(
          "invalid endpoint; use https://HOST[:PORT][/PATH] or http://HOST[:PORT][/PATH], without credentials")
      }
      // To become part of the host name, the bucket's name must be a lowercase DNS label. Dots are excluded because the
      // wildcard certificates of AWS cover only one label.
      let fitsHost = isWord(options.bucket, "-") && options.bucket == options.bucket.lowercased()
      let isVirtual =
        options.addressing == .virtualHost || options.addressing == .automatic && options.endpoint == nil && fitsHost
      let port = parts.port.flatMap { $0 == (scheme == "http" ? 80 : 443) ? nil : ":\($0)" } ?? ""
      self.scheme = scheme
      host = (isVirtual ? options.bucket + "." : "") + name + port
      let steps = parts.path.split(separator: "/").map(String.init) + (isVirtual ? [] : [options.bucket])
      path = steps.map { "/" + RequestSigning.escaped($0.utf8) }.joined()
    }
  }
#endif
