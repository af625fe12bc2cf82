#if S3
  import BorealisBackupSink
  import BorealisCrypto
  import Foundation

  /// A bucket and a prefix, optionally with the store that holds them.
  ///
  /// - `s3://BUCKET/PREFIX` takes the endpoint from the AWS settings.
  /// - `s3+aws://BUCKET/PREFIX` is on AWS.
  /// - `s3+https://HOST[:PORT]/BUCKET/PREFIX`, or the same with `http`, is on another store.
  ///
  /// The last two forms are percent-encoded, and take the query parameters `region`, `addressing` (the S3 addressing
  /// style) and `path` (the path in the endpoint's URL).
  ///
  /// Migration: the locations that cluster files, catalogs and backups store in these forms. They have schemes of their
  /// own because release 0.2.0 read the query of an `s3://` location as part of the prefix.
  package struct S3Location: Equatable, Sendable {
    /// The bucket and the prefix, as they were written.
    private var path: String
    /// Whether the location says which store it is on.
    package private(set) var namesStore = false
    /// The endpoint, or nil for AWS or if no store is named.
    package private(set) var endpoint: String?
    private(set) var region: String?
    private(set) var addressing: String?

    /// Parses a location; errors do not repeat it, because it may contain a secret.
    package init(_ text: String) throws(BackupSinkError) {
      let invalid = BackupSinkError(
        .invalid, "",
        "invalid S3 address; use s3://BUCKET/PREFIX or s3+https://HOST/BUCKET/PREFIX?region=REGION, without credentials"
      )
      path = String(text.dropFirst("s3://".count))
      if !text.lowercased().hasPrefix("s3://") {
        guard let url = URLComponents(string: text), let scheme = url.scheme?.lowercased(),
          ["s3+aws", "s3+http", "s3+https"].contains(scheme), let authority = Self.authority(of: url)
        else { throw invalid }
        var endpointPath = ""
        for item in url.queryItems ?? [] {
          switch item.name {
          case "region": region = item.value
          case "addressing": addressing = item.value
          case "path" where item.value?.hasPrefix("/") == true:
            endpointPath = RequestSigning.escaped((item.value ?? "").utf8, keeping: "/")
          default: throw invalid
          }
        }
        namesStore = true
        path = scheme == "s3+aws" ? authority + url.path : String(url.path.dropFirst())
        if scheme != "s3+aws" { endpoint = "\(scheme.dropFirst(3))://\(authority)\(endpointPath)" }
      }
      // This rejects credentials in the form "KEY:SECRET@BUCKET". It looks for the colon instead of the '@', because
      // the bucket ends at the first slash, so `bucket` lacks the '@' if the secret contains a slash.
      guard !bucket.isEmpty, !bucket.contains(":") else { throw invalid }
    }

    private static func authority(of url: URLComponents) -> String? {
      guard let host = url.encodedHost, !host.isEmpty, url.user == nil, url.fragment == nil else { return nil }
      return host + (url.port.map { ":\($0)" } ?? "")
    }

    var bucket: String { String(path.prefix { $0 != "/" }) }
    var prefix: String { String(path.drop { $0 != "/" }.dropFirst()) }
    /// The form without the store: `s3://BUCKET/PREFIX`.
    package var address: String { "s3://" + path }

    /// The form that is saved in a cluster's settings, which names the store if that is known and valid.
    package var text: String {
      guard namesStore else { return address }
      var (start, fields) = ("s3+aws://", [String: String]())
      if let endpoint {
        guard let url = URLComponents(string: endpoint), let scheme = url.scheme?.lowercased(),
          scheme == "http" || scheme == "https", let authority = Self.authority(of: url)
        else { return address }
        start = "s3+\(scheme)://\(authority)/"
        if url.path.contains(where: { $0 != "/" }) { fields["path"] = url.path }
      }
      fields["region"] = region
      fields["addressing"] = addressing
      let query = fields.isEmpty ? "" : "?" + RequestSigning.query(fields)
      return start + RequestSigning.escaped(path.utf8, keeping: "/") + query
    }

    /// Whether both locations have the same bucket and prefix, on whichever store.
    package func hasAddress(of other: S3Location) -> Bool {
      path.split(separator: "/") == other.path.split(separator: "/")
    }

    /// Fills in what the location leaves open, from the settings and then from the location that was saved before.
    ///
    /// `saved` is used only if it names a store and has the same bucket and prefix. If neither this location nor the
    /// settings name a store, the saved store is kept, so that a missing setting does not move the backup to AWS.
    package func completed(by settings: AWSSettings, saved: S3Location? = nil) -> S3Location {
      var result = self
      let saved = saved.flatMap { $0.namesStore && hasAddress(of: $0) ? $0 : nil }
      if !namesStore {
        (result.namesStore, result.endpoint) = (true, settings.configuredEndpoint(of: "s3"))
        if result.endpoint == nil, let saved, saved.endpoint != nil { return saved }
      }
      result.region = region ?? settings.region ?? saved?.region
      result.addressing =
        addressing ?? settings.setting("AWS_S3_ADDRESSING_STYLE", "s3.addressing_style") ?? saved?.addressing
      return result
    }
  }
#endif
