#if S3
  import BorealisBackup
  import BorealisBackupSink
  import BorealisSystem
  import Foundation

  extension BackupDestination {
    /// Creates a destination in Amazon S3 or a compatible store, from an address of the form `s3://bucket/prefix`.
    ///
    /// The settings come from the standard AWS environment variables and configuration files. The call blocks while it
    /// obtains credentials.
    ///
    /// - Throws: `.invalid` for a malformed address or setting, or `.denied` if no credentials are found.
    public static func s3(_ address: String) throws(BackupSinkError) -> BackupDestination {
      try .s3(address, deferringCredentials: false)
    }

    /// Creates a destination in Amazon S3 or a compatible store, optionally without looking for credentials yet.
    ///
    /// With `deferringCredentials`, a cluster starts even if there are no credentials. Its backup is stalled until they
    /// appear, and its status gives the reason.
    ///
    /// - Throws: `.invalid` for a malformed address, and without `deferringCredentials` the errors of `s3(_:)`.
    public static func s3(_ address: String, deferringCredentials: Bool) throws(BackupSinkError) -> BackupDestination {
      let environment = ProcessInfo.processInfo.environment
      let location = try S3Location(address).completed(by: AWSSettings(environment))
      let sink: any BackupSink
      if deferringCredentials {
        sink = DeferredS3Sink(address: address, environment: environment)
      } else {
        sink = try S3BackupSink(address: address, environment: environment)
      }
      var destination = BackupDestination(location.address, sink: sink) { try? .s3($0, deferringCredentials: true) }
      destination.location = location.text
      return destination
    }
  }

  /// An S3 sink whose settings and credentials are looked up by each call until they have been found.
  package final class DeferredS3Sink: BackupSink {
    private let open: @Sendable () throws(BackupSinkError) -> S3BackupSink
    private let opened = Guarded<S3BackupSink?>(nil)
    private let lookup = SharedLookup<S3BackupSink>()

    package init(address: String, environment: [String: String]) {
      open = { () throws(BackupSinkError) in try S3BackupSink(address: address, environment: environment) }
    }

    private func sink() async throws(BackupSinkError) -> S3BackupSink {
      if let sink = opened.withLock({ $0 }) { return sink }
      return try await lookup.value { [open, opened] () throws(BackupSinkError) in
        if let sink = opened.withLock({ $0 }) { return sink }
        let sink = try open()
        opened.withLock { $0 = sink }
        return sink
      }
    }

    package var warnings: [String] { opened.withLock { $0 }?.warnings ?? [] }
    package func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
      try await sink().write(name, bytes)
    }
    package func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
      try await sink().read(name, range)
    }
    package func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
      try await sink().list(prefix, after: after, limit: limit)
    }
    package func delete(_ name: String) async throws(BackupSinkError) { try await sink().delete(name) }
  }
#endif
