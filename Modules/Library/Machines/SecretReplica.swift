import Borealis
import BorealisSystem

/// The copy of the servers' secrets on one host or in one Region.
///
/// The secrets of the writer's host replace the local ones. The superuser's password is an exception, because an
/// operator can change it in the database and then in the password file of any host. If two password files differ, the
/// database decides: the password that it accepts replaces the other one, and if it accepts neither, both files stay as
/// they are.
final class SecretReplica: Sendable {
  /// The time before two passwords that the database rejected are tried again, in milliseconds.
  private static let retryDelay: UInt64 = 60_000

  private let cluster: Cluster
  private let engine: any SecretKeepingEngine
  private let files: ServerSecrets
  private let comparison = Guarded<(isRunning: Bool, rejected: [String?], until: Instant)>((false, [], .zero))

  /// Creates the replica, or returns nil if the engine has no secrets.
  init?(of cluster: Cluster) {
    guard let engine = cluster.configuration.engine?.unwrapped(as: (any SecretKeepingEngine).self) else { return nil }
    (self.cluster, self.engine, files) = (cluster, engine, engine.secrets(of: cluster.identifier))
  }

  /// Returns the texts of the files by name; blocks.
  func read() -> [String: String] { files.read() }
  /// Returns the reply to a host or Region that asks for the secrets; blocks.
  ///
  /// If a file cannot be read, the reply is an error. Sending only the other files would make the receiver remove its
  /// own copy of the unreadable one.
  func reply() -> HostReply {
    do { return .secrets(try files.readAll()) } catch {
      let message = "the database credentials cannot be copied to other hosts or Regions: \(error)"
      cluster.post(.hosts(message, .error))
      return .failed(ManagementError(.failed, message))
    }
  }

  /// Stores the secrets of another host or Region, and compares the passwords in the background if they differ.
  ///
  /// - Parameters:
  ///   - theirs: The secrets of the other host or Region.
  ///   - writer: The address of the writer's server, if there is one.
  ///   - offer: Sends the local password to the other host or Region. It is called if the database accepts only the
  ///     local password.
  /// - Returns: Whether the secrets were saved.
  func adopt(_ theirs: [String: String], writer: EngineAddress?, offer: @escaping @Sendable (String) async -> Void)
    async -> Bool
  {
    let (own, isSaved) = await onThread { [self] () -> (String?, Bool) in
      let found = files.read()
      // With the marker file `unsetMark`, the local password may never have been set in the database, so it is replaced
      // without a comparison.
      let own = found[ServerSecrets.unsetMark] == nil ? ServerSecrets.password(in: found) : nil
      return (own, saving { try files.write(theirs, keepingPassword: own != nil) })
    }
    let other = ServerSecrets.password(in: theirs)
    guard let own, own != other, let writer else { return isSaved }
    let begins = comparison.withLock { state in
      guard !state.isRunning, state.rejected != [own, other] || SystemClock.now >= state.until else { return false }
      state.isRunning = true
      return true
    }
    guard begins else { return isSaved }
    Task {
      if await onThread({ [self] in prefers(own, to: other, at: writer) }) { await offer(own) }
      comparison.withLock { $0.isRunning = false }
    }
    return isSaved
  }
  /// Stores a password that another host or Region has sent, if the writer in this process accepts it.
  func consider(offered password: String) async {
    guard let writer = await cluster.writerState.writer?.address else { return }
    await onThread { [self] in if accepts(password, at: writer) == true { store(password) } }
  }

  /// Returns whether the database accepts `own` but not `other`; blocks.
  ///
  /// If the database accepts `other`, that password is stored in place of `own`.
  private func prefers(_ own: String, to other: String?, at writer: EngineAddress) -> Bool {
    if let other, accepts(other, at: writer) == true {
      // Do not overwrite a password that an operator has written during the check; the next `adopt` compares it.
      if ServerSecrets.password(in: files.read()) == own { store(other) }
      return false
    }
    guard let isAccepted = accepts(own, at: writer) else { return false }
    if isAccepted { return true }
    let hasChanged = comparison.withLock { state in
      defer {
        (state.rejected, state.until) = ([own, other], SystemClock.now.advanced(byMilliseconds: Self.retryDelay))
      }
      return state.rejected != [own, other]
    }
    if hasChanged {
      cluster.post(
        .passwordFileRejected,
        "the database accepts neither the superuser's password in this directory nor the one in the writer's; write "
          + "the current password into either file")
    }
    return false
  }
  private func accepts(_ password: String, at address: EngineAddress) -> Bool? {
    engine.accepts(password: password, at: address, of: cluster.identifier)
  }
  private func store(_ password: String) {
    saving {
      try files.write(password: password)
      cluster.post(.passwordFileUpdated, "the superuser's password file now has the password that the database accepts")
    }
  }
  @discardableResult
  private func saving(_ body: () throws -> Void) -> Bool {
    do { try body() } catch {
      cluster.post(.hosts("the database credentials cannot be saved here: \(error)", .error))
      return false
    }
    return true
  }
}
