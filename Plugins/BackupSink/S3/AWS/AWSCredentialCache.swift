#if S3
  import BorealisBackupSink
  import BorealisSystem
  import Foundation

  /// The keys that sign requests to any AWS service.
  typealias AWSCredentials = S3BackupSink.Credentials

  /// Credentials, with the conditions under which they have to be obtained again.
  struct AWSLease: Sendable {
    let credentials: AWSCredentials
    let obtained = Date()
    /// When the credentials expire, or nil if that is not known.
    var expiry: Date?
    /// The AWS configuration files (by default `~/.aws/credentials` and `~/.aws/config`), with the versions read.
    var files: [(path: String, version: Files.Version?)] = []

    /// The lifetime that was left when the credentials were obtained.
    private var lifetime: TimeInterval? { expiry?.timeIntervalSince(obtained) }
    private var age: TimeInterval { -obtained.timeIntervalSinceNow }

    /// Whether it is time to renew: five minutes before the expiry, but not before half of the lifetime has passed.
    ///
    /// Credentials that seemed to have expired on arrival point to a wrong clock, and are renewed every minute.
    var isDue: Bool { lifetime.map { age >= ($0 > 0 ? max($0 / 2, $0 - 300) : 60) } ?? false }
    var hasExpired: Bool { lifetime.map { $0 > 0 && age >= $0 } ?? false }
    /// Whether the credentials were obtained so recently that their source would return the same ones.
    var isRecent: Bool { (0..<10).contains(age) }
    /// Whether one of `files` has changed; blocks.
    var hasChangedFiles: Bool { files.contains { Files.version(of: $0.path) != $0.version } }
  }

  /// Holds the credentials of a client, and renews them in the background before they expire.
  final class AWSCredentialCache: Sendable {
    /// Obtains new credentials; blocks.
    typealias Source = @Sendable () throws(BackupSinkError) -> AWSLease

    private struct State {
      var lease: AWSLease
      var nextCheck = ContinuousClock.now + .seconds(1)
    }
    private let state: Guarded<State>
    private let source: Source?
    /// Whether the credentials are renewed before the service rejects them.
    private let isAutomatic: Bool
    private let lookup = SharedLookup<AWSCredentials>()

    init(_ lease: AWSLease, renewedFrom source: @escaping Source) {
      (state, self.source, isAutomatic) = (Guarded(State(lease: lease)), source, true)
    }
    /// Creates a cache for credentials that are replaced only when the service rejects them.
    init(_ credentials: AWSCredentials, replacedBy replacement: (@Sendable () -> AWSCredentials?)?) {
      let state = Guarded(State(lease: AWSLease(credentials: credentials)))
      (self.state, isAutomatic) = (state, false)
      guard let replacement else {
        source = nil
        return
      }
      source = { replacement().map { AWSLease(credentials: $0) } ?? state.withLock { $0.lease } }
    }

    /// Returns the credentials for the next request, and waits for new ones only if they have expired.
    func current() async throws(BackupSinkError) -> AWSCredentials {
      let (lease, isCheckDue) = state.withLock { state in
        let isDue = state.nextCheck <= .now
        if isDue { state.nextCheck = .now + .seconds(1) }
        return (state.lease, isDue)
      }
      if lease.hasExpired { return try await lookup.value(renewal(of: lease, isForced: true)) }
      if isAutomatic, isCheckDue { lookup.start(renewal(of: lease, isForced: false)) }
      return lease.credentials
    }

    /// Looks for a replacement of credentials that the service has rejected, and returns whether there is one.
    func replace(_ rejected: AWSCredentials, isExpired: Bool) async throws(BackupSinkError) -> Bool {
      let lease = state.withLock { $0.lease }
      guard lease.credentials == rejected else { return true }
      // If the credentials lack a permission, the service rejects every request. Renewing them each time would overload
      // their source. A cache with `isAutomatic` therefore does not force the renewal of credentials that it has just
      // obtained, unless they were rejected as expired.
      let isForced = isExpired || !isAutomatic || !lease.isRecent
      return try await lookup.value(renewal(of: lease, isForced: isForced)) != rejected
    }

    private func renewal(of old: AWSLease, isForced: Bool) -> SharedLookup<AWSCredentials>.Body {
      { [state, source] () throws(BackupSinkError) -> AWSCredentials in
        let known = state.withLock { $0.lease }
        guard let source, known.obtained == old.obtained, isForced || old.isDue || old.hasChangedFiles else {
          return known.credentials
        }
        do throws(BackupSinkError) {
          let new = try source()
          guard new.credentials.isWellFormed else { return known.credentials }
          state.withLock { $0.lease = new }
          return new.credentials
        } catch {
          state.withLock { $0.nextCheck = .now + .seconds(10) }
          // A source that has worked before may work again, so the error is one that callers retry.
          throw BackupSinkError(.unavailable, "", "could not renew the AWS credentials: \(error.detail)")
        }
      }
    }
  }
#endif
