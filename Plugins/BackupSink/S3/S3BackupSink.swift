#if S3
  public import BorealisBackupSink
  import BorealisHTTPClient
  public import Foundation
  import Synchronization

  /// A backup sink for Amazon S3 and compatible object stores.
  ///
  /// It uses only whole-object PUT, ranged GET, HEAD, ListObjectsV2 and DELETE. It sends no conditional requests, so
  /// writing different contents under an existing name replaces the object.
  public final class S3BackupSink: BackupSink {
    private let client: S3Client
    private let archive = S3ArchiveStatus()
    private let isVersioned = Atomic(false)

    /// Creates a sink without sending a request.
    ///
    /// - Throws: `.invalid` if the options are malformed.
    public init(_ options: Options) throws(BackupSinkError) { client = try S3Client(options) }

    /// Creates a sink for `s3://BUCKET/PREFIX`, configured by the standard AWS environment variables and files.
    ///
    /// The call blocks while it obtains credentials, as `Options.init(address:environment:)` describes.
    ///
    /// - Throws: `.invalid` for a malformed address or setting, or `.denied` if no credentials are found.
    public convenience init(
      address: String, environment: [String: String] = ProcessInfo.processInfo.environment
    ) throws(BackupSinkError) {
      try self.init(Options(address: address, environment: environment))
    }

    /// Warnings about problems that requests have revealed.
    ///
    /// These are a versioned bucket, objects in an archive storage class such as Glacier, and a wrong clock.
    public var warnings: [String] {
      let versioned = """
        the bucket \(client.address.url) is versioned, so deleted backup objects still take up space and outlive the \
        retention period; add a lifecycle rule that expires only noncurrent versions and expired delete markers
        """
      let archived = """
        some backup objects in \(client.address.url) are in an archive storage class and count as missing; to use \
        them, \(S3Refusal.archiveAdvice)
        """
      let clock = """
        this machine's clock differs from that of \(client.address.url), so the commit times in the backup may be \
        wrong; synchronize the clocks with NTP
        """
      let conditions = [
        (isVersioned.load(ordering: .relaxed), versioned), (archive.hasSeenArchived, archived),
        (client.correctsClock, clock),
      ]
      return conditions.filter { $0.0 }.map { $0.1 }
    }

    /// Uploads an object in one request, with its MD5 and SHA-256 checksums for the store to verify.
    public func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
      try BackupObject.check(name, size: bytes.count)
      defer { archive.forget(name) }
      try await client.send(.init("PUT", key: client.address.folder + name, body: bytes), for: name) { _ in }
    }

    /// Downloads a byte range and verifies that the response covers that range.
    public func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
      try BackupObject.check(name)
      if let range, range.lowerBound < 0 || range.upperBound > BackupObject.sizeMax {
        throw BackupSinkError(.invalid, name, "the byte range \(range) is not valid for any object")
      }
      var request = S3Client.Request("GET", key: client.address.folder + name)
      // HTTP cannot request an empty range. The byte before the range (or byte 0 for a range at offset 0) is requested
      // instead, which shows whether the range lies within the object.
      request.range = range.map { $0.isEmpty ? max(0, $0.lowerBound - 1)..<max(1, $0.upperBound) : $0 }
      return try await client.send(request, for: name) { response throws(BackupSinkError) in
        try Self.bytes(range, askedAs: request.range, in: response, name)
      }
    }

    private static func bytes(
      _ range: Range<Int>?, askedAs asked: Range<Int>?, in response: HTTPResponse, _ name: String
    ) throws(BackupSinkError) -> [UInt8] {
      let badResponse = BackupSinkError(
        .unavailable, name, "the object store returned a different byte range from the one requested")
      guard let range, let asked else {
        guard response.status == 200 else { throw badResponse }
        return response.body
      }
      let outside = BackupSinkError(.invalid, name, "the requested range \(range) is outside the object")
      switch response.status {
      case 416:
        guard range == 0..<0 else { throw outside }
        return []
      case 200:
        // A store may ignore the range and send everything.
        guard range.upperBound <= response.body.count else { throw outside }
        return Array(response.body[range])
      default:
        // "bytes FIRST-LAST/SIZE"
        let numbers = (response.headers["content-range"] ?? "").split { !$0.isNumber }.compactMap { Int($0) }
        if numbers.count == 3, numbers[2] < range.upperBound { throw outside }
        if numbers.count == 3, numbers[2] == 0 { return [] }
        guard numbers.starts(with: [asked.lowerBound, asked.upperBound - 1]), response.body.count == asked.count else {
          throw badResponse
        }
        return range.isEmpty ? [] : response.body
      }
    }

    /// Returns up to `limit` objects, using as many requests as necessary and skipping keys that are not valid names.
    public func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
      // A prefix that no valid name can have, such as "../", is not sent, because some stores reject it.
      guard (try? BackupObject.check(prefix + "0")) != nil || (try? BackupObject.check(prefix)) != nil else {
        return []
      }
      var request = S3Client.Request("GET")
      // The keys of other programs can contain control characters, which XML cannot represent without this encoding.
      request.query = ["list-type": "2", "encoding-type": "url", "prefix": client.address.folder + prefix]
      if let after, after >= prefix {
        // Some stores reject a start key that does not begin with the prefix, so such a key is never sent. If it sorts
        // before the prefix, it excludes no name. If it sorts after the prefix, it excludes all names.
        guard after.hasPrefix(prefix) else { return [] }
        if !after.isEmpty { request.query["start-after"] = client.address.folder + after }
      }
      var found: [BackupObject] = []
      while found.count < limit {
        // MinIO can omit names near the end of a short page of a listing, if the page starts in a folder such as "b/"
        // and a similar name such as "b.c" exists beside that folder. The first request therefore asks for 64 extra
        // names, and the names beyond `limit` are discarded.
        let count = request.query["continuation-token"] == nil ? min(limit, 1000 - 64) + 64 : 1000
        request.query["max-keys"] = String(count)
        request.headers = archive.listingHeaders
        let page = try await client.send(request, for: prefix) { response throws(BackupSinkError) in
          try self.page(in: response, prefix, after: found.last?.name ?? after ?? "")
        }
        // A page with Glacier objects is requested again, with a header that asks whether they have been restored.
        if request.headers.isEmpty, archive.needsRestoreStatus(page.entries.map { $0.xml }) { continue }
        for entry in page.entries.prefix(limit - found.count) {
          var object = entry.object
          object.isArchived = try await archive.isArchived(object.name, listedAs: entry.xml, client)
          found.append(object)
        }
        guard let next = page.next else { break }
        guard request.query.updateValue(next, forKey: "continuation-token") != next else {
          throw BackupSinkError(.unavailable, prefix, "the object store returned the same page of the listing twice")
        }
      }
      return found
    }

    /// Parses one page of a listing, and throws if it is incomplete or not in ascending order.
    ///
    /// Accepting such a page would make existing backups appear to be deleted.
    private func page(
      in response: HTTPResponse, _ prefix: String, after: String
    ) throws(BackupSinkError) -> (entries: [(object: BackupObject, xml: ParsedXML)], next: String?) {
      func badResponse(_ what: String) -> BackupSinkError {
        BackupSinkError(.unavailable, prefix, "\(client.address.url) returned \(what)")
      }
      guard let list = ParsedXML(response.body).all("ListBucketResult").first else {
        throw badResponse("a response that is not an object listing; check that it is an S3 endpoint")
      }
      let folder = client.address.folder.utf8
      var entries: [(object: BackupObject, xml: ParsedXML)] = []
      let isEncoded: Bool = list["EncodingType"] == "url"
      func decoded(_ key: String) -> String {
        isEncoded ? key.replacing("+", with: " ").removingPercentEncoding ?? key : key
      }
      for entry in list.all("Contents") {
        guard let key = entry["Key"].map(decoded), let size = entry["Size"].flatMap({ Int($0) }), size >= 0,
          key.utf8.starts(with: Array(folder) + prefix.utf8)
        else { throw badResponse("a listing with entries outside the requested prefix") }
        let name = String(decoding: key.utf8.dropFirst(folder.count), as: UTF8.self)
        guard (try? BackupObject.check(name)) != nil else { continue }
        guard name > entries.last?.object.name ?? after else {
          throw badResponse("a listing that is not in ascending order")
        }
        entries.append((BackupObject(name: name, size: size), entry))
      }
      guard list["IsTruncated"]?.lowercased() == "true" else { return (entries, nil) }
      guard let next = list["NextContinuationToken"], !next.isEmpty else {
        throw badResponse("a truncated listing without a continuation token; check that it supports ListObjectsV2")
      }
      return (entries, next)
    }

    /// Deletes one object.
    public func delete(_ name: String) async throws(BackupSinkError) {
      try BackupObject.check(name)
      archive.forget(name)
      do throws(BackupSinkError) {
        let response = try await client.send(.init("DELETE", key: client.address.folder + name), for: name) { $0 }
        if response.headers["x-amz-delete-marker"] == "true" { isVersioned.store(true, ordering: .relaxed) }
      } catch {
        guard error.code == .notFound else { throw error }
      }
    }
  }
#else
  /// A placeholder for the type that the package trait `S3` enables.
  @available(*, unavailable, message: "add traits: [\"S3\"] to the .package line of borealis")
  public enum S3BackupSink {}
#endif
