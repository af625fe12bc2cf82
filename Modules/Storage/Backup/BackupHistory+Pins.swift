import BorealisArchive
import BorealisClusterModel
import BorealisCore
import BorealisSystem

// Snapshots and holds. Each is written first and planned afterwards: then either the collector has seen it, or it has
// seen the collector's announcement (`ArchiveCollection`).
extension BackupHistory {
  /// Keeps a point until it is released or `expires`, together with all that the volume inherited there.
  ///
  /// - Throws: `.damaged` where the point has just left the window; nothing is held then.
  package func hold(
    _ point: ArchivedPoint, as name: String, for owner: String, expires: UInt64 = .max, _ places: KnownPlaces
  ) async throws(BackupError) {
    let pin = ArchivePin(point.position, time: point.commit.time, expires: expires, owner: owner)
    try await place(pin, at: ArchiveName.hold(name, at: point.position), as: name, places)
  }
  private func place(_ pin: ArchivePin, at object: String, as name: String, _ places: KnownPlaces)
    async throws(BackupError)
  {
    try await write(object, pin.encoded)
    do throws(BackupError) {
      guard let (_, origin) = try await PastPages(self, at: pin.position).origin() else { return }
      let point = ArchivedPoint(commit: origin.commit, run: origin.run)
      try await other(origin, places).hold(point, as: name, for: pin.owner, expires: pin.expires, places)
    } catch {
      try? await delete(object)
      throw error
    }
  }
  /// Ends a hold.
  ///
  /// Those in other histories end as far as these can be reached.
  package func release(_ name: String, at position: ArchivePosition, _ places: KnownPlaces) async throws(BackupError) {
    await releaseInherited(name, at: position, places)
    try await delete(ArchiveName.hold(name, at: position))
  }
  private func releaseInherited(_ name: String, at position: ArchivePosition, _ places: KnownPlaces) async {
    guard let (_, origin) = try? await PastPages(self, at: position).origin() else { return }
    try? await other(origin, places).release(name, at: origin.position, places)
  }

  /// Holds a point for a volume that is to inherit it, and says that in the words of the volume's header.
  package func origin(
    at point: ArchivedPoint, for owner: String, isCopied: Bool, expires: UInt64 = .max, _ places: KnownPlaces
  ) async throws(BackupError) -> VolumeOrigin {
    let name = hexadecimal(UInt64(UInt32.random(in: 0...UInt32.max)), digits: 8)
    try await hold(point, as: name, for: owner, expires: expires, places)
    return VolumeOrigin(
      address: place.location, history: number, commit: point.commit, run: point.run, hold: name, isCopied: isCopied)
  }
  /// Lets the hold of an origin end after `window`: the volume no longer inherits it, but states in its own archive do.
  package func retire(_ origin: VolumeOrigin, after window: Duration, for owner: String, _ places: KnownPlaces)
    async throws(BackupError)
  {
    let (now, point) = (SystemClock.wallClock, ArchivedPoint(commit: origin.commit, run: origin.run))
    try await hold(
      point, as: "\(origin.hold)-\(now / 1_000_000)", for: "the window of \(owner)", expires: now + window.nanoseconds,
      places)
    try await release(origin.hold, at: origin.position, places)
  }
  /// Releases a hold that `summary()` lists.
  ///
  /// Delete the clone that depends on the hold first; otherwise that clone loses data.
  ///
  /// - Throws: `.notFound` if the hold does not exist.
  public func release(hold name: String, sources: [BackupDestination] = []) async throws(BackupError) {
    let holds = try await pins(in: ArchiveName.holds).filter { $0.name.hasPrefix(name + ".") }
    guard !holds.isEmpty else { throw BackupError(.notFound, "backup \(identifier) has no hold named '\(name)'") }
    for hold in holds { try await release(name, at: hold.pin.position, KnownPlaces([place] + sources)) }
  }

  // MARK: Snapshots

  func snapshot(_ name: String) async throws(BackupError) -> ArchivePin {
    let all = try await pins(in: ArchiveName.snapshots)
    if let found = all.first(where: { $0.name == name }) { return found.pin }
    let names = all.isEmpty ? "none" : all.map(\.name).joined(separator: ", ")
    throw BackupError(.notFound, "snapshot '\(name)' does not exist; available snapshots: \(names)")
  }
  /// Gives a point a name, and keeps it until the snapshot is deleted.
  ///
  /// Nothing is copied.
  package func makeSnapshot(_ name: String, at point: ArchivedPoint, _ places: KnownPlaces) async throws(BackupError) {
    if let problem = IdentifierRules.problem(of: name) {
      throw BackupError(.refused, "'\(name)' is not a valid snapshot name: it \(problem)")
    }
    guard try await sizes(ArchiveName.snapshots + name)[ArchiveName.snapshots + name] == nil else {
      throw BackupError(.refused, "snapshot '\(name)' already exists; delete it first, or choose another name")
    }
    let pin = ArchivePin(point.position, time: point.commit.time, owner: "snapshot \(name) of backup \(identifier)")
    try await place(pin, at: ArchiveName.snapshots + name, as: "\(identifier)-\(name)", places)
  }
  /// Deletes a snapshot.
  ///
  /// A running cluster later removes the objects that only this snapshot needed.
  ///
  /// - Parameters:
  ///   - name: The name of the snapshot.
  ///   - sources: The destinations of the volume's source backups, if they are of a different kind from this one.
  /// - Throws: `.notFound` if the snapshot does not exist.
  public func deleteSnapshot(_ name: String, sources: [BackupDestination] = []) async throws(BackupError) {
    let pin = try await snapshot(name)
    await releaseInherited("\(identifier)-\(name)", at: pin.position, KnownPlaces([place] + sources))
    try await delete(ArchiveName.snapshots + name)
  }
  /// Copies a snapshot to another backup destination and returns the new, self-contained history.
  ///
  /// An interrupted copy leaves objects behind, but no history is listed for it.
  ///
  /// - Parameters:
  ///   - name: The name of the snapshot.
  ///   - target: The destination of the copy.
  ///   - sources: The destinations of the volume's source backups, if they are of a different kind from this one.
  ///   - progress: Called with the number of bytes copied so far.
  @discardableResult
  public func copySnapshot(
    _ name: String, to target: BackupDestination, sources: [BackupDestination] = [],
    progress: @Sendable (UInt64) -> Void = { _ in }
  ) async throws(BackupError) -> BackupHistory {
    let (pin, card) = (try await snapshot(name), try await card())
    let source = try await PastVolume(self, at: pin.position, KnownPlaces([place] + sources))
    let copy = BackupHistory(.random(in: 1...UInt64.max), in: target)
    let (lsn, run) = (pin.position.lsn, pin.position.run)
    let base = ArchiveBase(begin: lsn, end: lsn, run: run, time: pin.time)
    let list = try await copy.writeParts(of: base, from: source, progress: progress)
    let layer = LogLayer(
      after: .init(LSN(lsn.value - 1), run: 0), through: pin.position, firstTime: pin.time, lastTime: pin.time)
    try await copy.write(
      layer.name, LayerWriter(pageSize: card.pageSize).finish(commits: [.init(lsn: lsn, time: pin.time)]))
    try await copy.write(base.name, list.encoded)
    try await copy.write(ArchiveName.snapshots + name, pin.encoded)
    try await copy.introduce(card)
    return copy
  }
}
