import BorealisArchive
import BorealisCore
import BorealisSystem

/// Deletes what no state of the window, no snapshot and no hold needs (invariant I20).
///
/// It announces the names, looks at snapshots and holds again, deletes what is still not needed, and ends the
/// announcement. Whoever reads writes a hold first and then looks for announcements. So either the second look has seen
/// the hold, or its owner has seen the announcement. The next collection ends the work of one that was killed.
struct Collector {
  let history: BackupHistory
  /// The runs of this volume.
  ///
  /// What another copy of it has written is left alone.
  let runs: [UInt32]
  /// What the names of the parts begin with, where a base is being written.
  let underWay: @Sendable () async -> String?

  /// Collects once; gives what is left.
  ///
  /// - Parameter budget: bytes that the window may take; it begins later where it would take more.
  func collect(upTo head: ArchivePosition, since start: UInt64, budget: UInt64) async throws(BackupError) -> ArchiveMap
  {
    let before = await underWay()
    let all = ArchiveMap(try await history.sizes())
    let spared = [before, await underWay()].compactMap(\.self)
    let announcements = Array(all.names(in: ArchiveName.trash))
    let own = Set(runs + all.stretches(upTo: head).flatMap { $0.steps.map(\.layer.through.run) })
    var doomed = Set(all.objects(of: own)).subtracting(all.needed(upTo: head, since: start, budget: budget))
    // The archiver goes on meanwhile.
    doomed = doomed.filter { name in !spared.contains { name.hasPrefix($0) } && !all.isBeyond(head, name) }
    try await sparePinned(&doomed, of: all)
    let announcement = ArchiveName.trash + hexadecimal(.random(in: 0...UInt64.max), digits: 16)
    // A full sink takes a small object only.
    for part in stride(from: 0, to: doomed.count, by: 400).map({ Array(doomed.sorted()[$0...].prefix(400)) })
      .enumerated()
    {
      try await history.write("\(announcement)-\(part.offset)", TrashList(part.element).encoded)
    }
    let ended = announcements + (0..<(doomed.count + 399) / 400).map { "\(announcement)-\($0)" }
    if !doomed.isEmpty { try await sparePinned(&doomed, of: all) }
    // In the order of names the list of a base goes before its parts, so that no base is ever there in part.
    for name in doomed.sorted() + ended { try await history.delete(name) }
    return all.without(doomed)
  }

  /// Takes out of `doomed` what snapshots and holds need, and deletes holds that have expired.
  private func sparePinned(_ doomed: inout Set<String>, of all: ArchiveMap) async throws(BackupError) {
    var positions: Set<ArchivePosition> = []
    for folder in [ArchiveName.snapshots, ArchiveName.holds] {
      for (name, pin) in try await history.pins(in: folder) {
        if pin.expires < SystemClock.wallClock {
          try await history.delete(folder + name)
        } else {
          positions.insert(pin.position)
        }
      }
    }
    for position in positions {
      if let plan = all.plan(to: position) { doomed.subtract(all.names(of: plan)) }
    }
  }
}

extension BackupHistory {
  /// Waits up to ten seconds until no collector has announced anything; whether that came to be so.
  func isSettled() async throws(BackupError) -> Bool {
    for _ in 0..<200 {
      if try await sizes(ArchiveName.trash).isEmpty { return true }
      try? await Task.sleep(for: .milliseconds(50))
    }
    return false
  }
}
