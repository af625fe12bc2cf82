/// Writes to a local sink (`near`), and forwards to one (`far`) that is remote, slow or sometimes unreachable.
///
/// A write is durable once `near` has it. A task forwards the objects in the order in which they were written,
/// including those left by an earlier process, and deletes each from `near` once `far` has it. `far` therefore never
/// has an object without the ones that were written before it.
///
/// While `far` is unreachable, writes continue until `near` is full, and the objects in `near` can be read. Lists and
/// deletes fail, because they need both sinks. Only one spool at a time may use `near`. The spool records the order of
/// the writes there, in *marker* objects under `zz.spool/`.
///
/// Other sinks on `far` see an object only once it is forwarded, which is an exception to item 9 of the contract.
public final class SpoolingBackupSink: BackupSink {
  private let spool: Spool

  /// Creates a spool, which immediately starts to forward the objects that are already in `near`.
  public init(near: any BackupSink, far: any BackupSink) {
    spool = Spool(near: near, far: far)
    spool.startForwarding()
  }

  deinit { _ = spool.stopForwarding() }

  /// The capacity of `far`, which is the final destination.
  public var capacity: UInt64? { spool.far.capacity }
  /// The warnings of `far`, and warnings about objects that were discarded because `far` already had different contents
  /// under the same name.
  public var warnings: [String] { spool.far.warnings + spool.warnings }
  /// Returns the free space of `far`.
  public func freeBytes() async -> Int64? { await spool.far.freeBytes() }
  /// The number of bytes that `far` does not have yet.
  ///
  /// Objects that an earlier process left in `near` are counted only after the spool has listed them.
  public var backlogBytes: UInt64 { spool.backlogBytes }
  /// Why the last attempt to forward failed, or nil if it succeeded.
  public var forwardingFailure: BackupSinkError? { spool.failure }

  /// Writes to `near`, and never waits for `far`.
  public func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    try Self.check(name, size: bytes.count)
    try await spool.write(name, bytes)
  }

  /// Reads from `near`, or else from `far`.
  public func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    try Self.check(name)
    // An object is deleted from `near` only once `far` has it. Reading `near` first therefore finds the object even if
    // it is forwarded between the two reads.
    do { return try await spool.near.read(name, range) } catch {
      guard error.code == .notFound else { throw error }
      return try await spool.far.read(name, range)
    }
  }

  /// Returns up to `limit` objects from the merged listings of both sinks.
  public func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    var near: [BackupObject] = []
    var page: [BackupObject] = []
    repeat {
      page = try await spool.near.list(prefix, after: page.last?.name ?? after, limit: limit)
      near += page.filter { !Spool.isMarker($0.name) }
    } while near.count < limit && page.count == limit
    let names = Set(near.map(\.name))
    let far = try await spool.far.list(prefix, after: after, limit: limit).filter { !names.contains($0.name) }
    return Array((near + far).sorted { $0.name < $1.name }.prefix(max(0, limit)))
  }

  /// Deletes an object from both sinks, after waiting for any transfer of it to finish.
  public func delete(_ name: String) async throws(BackupSinkError) {
    try Self.check(name)
    try await spool.delete(name)
  }

  /// Waits until `far` has everything that was written before this call.
  ///
  /// - Throws: A failure that retrying cannot fix, such as `.denied`; `.unavailable` if the task is cancelled;
  ///   `.exists` if an object was discarded because `far` had different bytes under its name. That error is thrown
  ///   only once.
  public func drain() async throws(BackupSinkError) { try await spool.drain() }

  /// Forwards everything that was written before this call; unlike `drain`, it throws even a transient failure.
  package func forward() async throws(BackupSinkError) { try await spool.forwardWritten() }
  /// The final destination of the objects.
  package var far: any BackupSink { spool.far }

  /// Stops the forwarding task and waits for it; the next spool on `near` forwards the remaining objects.
  public func close() async { await spool.stopForwarding()?.value }

  private static func check(_ name: String, size: Int = 0) throws(BackupSinkError) {
    try BackupObject.check(name, size: size)
    guard !Spool.isMarker(name + "/") else {
      throw BackupSinkError(.invalid, name, "this name is reserved for the spool")
    }
  }
}
