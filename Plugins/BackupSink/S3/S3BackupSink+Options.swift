#if S3
  import BorealisBackupSink
  import Foundation

  extension S3BackupSink {
    /// The keys that requests are signed with; printing or dumping them shows none.
    public struct Credentials: Hashable, Sendable, CustomStringConvertible, CustomReflectable {
      let accessKey: String
      let secretKey: String
      let sessionToken: String?

      /// Makes credentials; temporary ones have a session token.
      public init(accessKey: String, secretKey: String, sessionToken: String? = nil) {
        (self.accessKey, self.secretKey, self.sessionToken) = (accessKey, secretKey, sessionToken)
      }
      /// A text without the keys.
      public var description: String { "S3 credentials" }
      /// A mirror without the keys.
      public var customMirror: Mirror { Mirror(self, children: [:]) }

      /// Whether they can stand in a header.
      var isWellFormed: Bool {
        let texts = [accessKey, sessionToken].compactMap { $0 }
        return !secretKey.isEmpty && texts.allSatisfy { !$0.isEmpty && $0.utf8.allSatisfy { (33...126).contains($0) } }
      }
      /// A text from elsewhere, without what it may repeat of the secrets.
      func hidden(in text: String) -> String {
        [sessionToken, secretKey].compactMap { $0 }.reduce(text) { $0.replacingOccurrences(of: $1, with: "(secret)") }
      }
    }

    /// Where the name of the bucket stands in a request.
    public enum Addressing: String, Hashable, Sendable {
      /// In the host at AWS, where the name allows it, and in the path everywhere else.
      case automatic = "auto"
      /// In the path: `https://HOST/BUCKET/NAME`.
      case path
      /// In the host: `https://BUCKET.HOST/NAME`.
      case virtualHost = "virtual"
    }

    /// Where the objects are, who asks for them, and how patiently.
    public struct Options: Sendable {
      /// The bucket, which has to exist.
      public var bucket: String
      /// The folder in the bucket, or nothing.
      public var prefix: String
      /// The keys.
      public var credentials: Credentials
      /// The region that requests are signed for.
      public var region: String
      /// The store, as `https://HOST[:PORT][/PATH]` or the same with `http`; nil for AWS.
      public var endpoint: String?
      /// Where the name of the bucket stands.
      public var addressing = Addressing.automatic
      /// A file with the certificates that are trusted in place of the system's.
      public var certificateAuthorities: String?
      /// Asked for newer keys when the store refuses those in use, on a thread that may block.
      public var renewCredentials: (@Sendable () -> Credentials?)?
      /// How often a request is sent before its failure is thrown.
      public var attempts = 5
      /// The longest pause after the first attempt; it doubles with each further one, up to 20 s.
      public var firstPause = Duration.milliseconds(200)
      /// How long connecting may take, and how long a connection may carry nothing.
      public var silenceLimit = Duration.seconds(30)
      /// How long one attempt may take in all.
      public var requestLimit = Duration.seconds(900)
      /// Connections at most; further calls wait for one.
      public var connections = 32
      /// `ADDRESS:PORT` that is connected to whatever the host is called, so that tests need no name server.
      package var connectingTo: String?

      /// Makes options.
      public init(
        bucket: String, prefix: String = "", credentials: Credentials, region: String = "us-east-1",
        endpoint: String? = nil
      ) {
        (self.bucket, self.prefix, self.credentials) = (bucket, prefix, credentials)
        (self.region, self.endpoint) = (region, endpoint)
      }

      /// Whether a proxy that the environment names would be the wrong way to the store.
      var isOnThisMachine: Bool {
        let host = endpoint.flatMap { URLComponents(string: $0)?.host }
        return connectingTo != nil || ["127.0.0.1", "localhost", "::1", "[::1]"].contains(host)
      }
    }
  }

  /// The parts of the address that all requests of a sink share.
  package struct BucketAddress: Sendable {
    let scheme: String
    /// The host, with its port unless that is the usual one.
    let host: String
    /// The encoded path of the bucket, without a slash at its end.
    let path: String
    /// What all keys begin with: nothing, or a folder with its slash.
    package let folder: String

    package var url: String { "\(scheme)://\(host)\(path)" }

    /// Checks the options; errors repeat none of them, since people put secrets into addresses.
    package init(_ options: S3BackupSink.Options) throws(BackupSinkError) {
      func invalid(_ detail: String) -> BackupSinkError { BackupSinkError(.invalid, "", detail) }
      func isWord(_ text: String, _ others: String) -> Bool {
        text.first?.isPunctuation == false
          && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || others.contains($0)) }
      }
      guard isWord(options.bucket, ".-_") else {
        throw invalid("the name of a bucket has letters, digits, '.', '-' and '_'; keys do not belong into the address")
      }
      guard isWord(options.region, "-_") else { throw invalid("the name of a region has letters, digits, '-' and '_'") }
      guard options.credentials.isWellFormed else {
        throw invalid("a key is empty, or the access key or the session token has a blank or a special character")
      }
      let folders = options.prefix.split(separator: "/")
      guard !folders.contains("."), !folders.contains("..") else { throw invalid("no part of a prefix is '.' or '..'") }
      folder = folders.map { $0 + "/" }.joined()

      let amazon = "https://s3.\(options.region).amazonaws.com" + (options.region.hasPrefix("cn-") ? ".cn" : "")
      guard let parts = URLComponents(string: options.endpoint ?? amazon), let scheme = parts.scheme?.lowercased(),
        scheme == "http" || scheme == "https", let name = parts.encodedHost?.lowercased(), !name.isEmpty,
        parts.user == nil, parts.query == nil, parts.fragment == nil, (1...65535).contains(parts.port ?? 1)
      else { throw invalid("an endpoint is https://HOST[:PORT][/PATH] or the same with http, and has no keys in it") }
      // The certificates of AWS do not cover a bucket with dots.
      let fitsHost = isWord(options.bucket, "-") && options.bucket == options.bucket.lowercased()
      let isVirtual =
        options.addressing == .virtualHost || options.addressing == .automatic && options.endpoint == nil && fitsHost
      let port = parts.port.flatMap { $0 == (scheme == "http" ? 80 : 443) ? nil : ":\($0)" } ?? ""
      self.scheme = scheme
      host = (isVirtual ? options.bucket + "." : "") + name + port
      let steps = parts.path.split(separator: "/").map(String.init) + (isVirtual ? [] : [options.bucket])
      path = steps.map { "/" + Signature.encode($0) }.joined()
    }
  }
#endif
