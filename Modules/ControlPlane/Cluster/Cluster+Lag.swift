import BorealisClusterModel
import BorealisCore
import BorealisEndpointResolver
import BorealisInstanceHost
import BorealisSystem

// Measures replica lag, steers the reader endpoint away from readers that lag or differ from the writer, and performs
// the restarts that readers' engines request.
extension Cluster {
  /// The length of the time slot in which one reader may begin a restart, in nanoseconds.
  private static let restartTurn: UInt64 = 2_000_000_000

  func noteLag() {
    guard let vdl = volume?.vdl ?? hosts?.writer?.vdl else { return }
    let now = SystemClock.wallClock
    for i in members.indices {
      guard let position = members[i].run.flatMap(host.position), position.applied >= vdl else { continue }
      members[i].caughtUpAt = now
    }
    for i in members.indices where members[i].role == .reader && members[i].state == .available {
      let lag = Duration.milliseconds(lagMilliseconds(members[i], vdl: vdl) ?? 0)
      let (name, limit) = (members[i].identifier, maxReaderLag)
      guard members[i].isStale ? lag <= limit / 2 : lag > limit else { continue }
      members[i].isStale.toggle()
      directory.setStale(name, members[i].isStale)
      Task { [directory] in await directory.awaitRouters() }
      let text =
        members[i].isStale
        ? "reader \(name) is \(lag.components.seconds) s behind, so the reader endpoint prefers other readers"
        : "reader \(name) has caught up"
      post(members[i].isStale ? .readerStale : .readerCurrent, text, fields: [.instance: name.name])
    }
  }
  /// Takes the readers whose engines report a difference out of the shared endpoints, and returns the others.
  func noteDifferences() {
    for i in members.indices where members[i].role == .reader && members[i].state == .available {
      guard members[i].differs == report(of: members[i]).differences.isEmpty else { continue }
      members[i].differs.toggle()
      directory.setDiffers(members[i].identifier, members[i].differs)
      Task { [directory] in await directory.awaitRouters() }
    }
  }
  /// Restarts a reader whose engine has requested a restart in order to move to a newer read point.
  ///
  /// To keep the reader endpoint available, the readers take turns in time slots, and restart only while all are
  /// available. The slots are derived from the wall clock, so that hosts agree on them without communicating. With
  /// several readers, a restart begins only in the first half of a slot, which leaves time for other hosts to learn of
  /// it before the next slot.
  func restartReadersInTurn() {
    for member in members where member.role == .reader && member.state == .available {
      guard let reason = report(of: member).restartReason, writerToFollow != nil else { continue }
      let readers = directory.allMembers.filter { $0.role == .reader }.sorted { $0.instance.name < $1.instance.name }
      let (turn, elapsed) = SystemClock.wallClock.quotientAndRemainder(dividingBy: Self.restartTurn)
      guard readers.allSatisfy(\.isAvailable), readers.count < 2 || elapsed < Self.restartTurn / 2,
        readers.firstIndex(where: { $0.instance == member.identifier }) == Int(turn % UInt64(max(1, readers.count)))
      else { continue }
      change(member.identifier) { $0.failureScore = 0 }
      fail(member.identifier, "\(reason); the reader restarts at a new read point")
    }
  }
  /// Returns the replica lag of a reader in milliseconds, or nil for the writer.
  ///
  /// Unless the engine reports its own lag, this is zero if the reader has reached the VDL. Otherwise it is the age of
  /// the last applied mini-transaction, but at most the time since the reader was last seen at the VDL.
  func lagMilliseconds(_ member: Member, vdl: LSN) -> Double? {
    guard let position = member.run.flatMap(host.position) else { return nil }
    if let lag = report(of: member).lagMilliseconds { return lag }
    guard position.applied < vdl else { return 0 }
    let now = SystemClock.wallClock
    let age = now &- min(now, max(position.timestamp, member.caughtUpAt))
    return Double(age) / 1_000_000
  }
}
