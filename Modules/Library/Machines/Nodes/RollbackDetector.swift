import Borealis
import BorealisSystem

/// The end of the durable part of a running storage node's log, as a position that grows with each write.
struct NodeLogPosition: Hashable, Sendable, Codable {
  /// A random number that identifies one *run* of the node, from its start until it stops.
  var run: UInt64
  /// The value of `position` at the start of this run, or 0 if the log was empty.
  var opened: UInt64
  var position: UInt64
}

/// Detects that the disk of another machine was rolled back, by noticing that a node reports a shorter log than before.
///
/// This happens when a disk or a virtual machine is reverted to a snapshot, which the affected node cannot notice on
/// its own.
struct RollbackDetector: Sendable, Codable, Equatable {
  private struct Seen: Sendable, Codable, Equatable {
    var run: UInt64
    var position: UInt64
    /// The previous run, whose last reports can arrive late.
    var previousRun: UInt64?
    /// The number of consecutive reports of this run that were below `position`.
    var lowerReports = 0
  }
  /// The number of consecutive lower reports that indicates a rollback; a few may simply have arrived out of order.
  private static let lowerReportsMax = 10

  /// The highest position that each node has reported since its last start or rollback, by node ID.
  private var nodes: [String: Seen] = [:]

  /// Records a report, and returns true if it shows a rollback for the first time.
  mutating func observe(_ mark: NodeLogPosition, of node: UInt32) -> Bool {
    guard mark.position > 0 else { return false }
    var seen = nodes["\(node)"] ?? Seen(run: mark.run, position: 0)
    defer { nodes["\(node)"] = seen }
    guard mark.run != seen.previousRun else { return false }
    if mark.run != seen.run {
      defer { seen = Seen(run: mark.run, position: mark.position, previousRun: seen.run) }
      return mark.opened > 0 && mark.opened < seen.position
    }
    // A virtual machine that is reverted together with its memory continues the same run.
    seen.lowerReports = mark.position < seen.position ? seen.lowerReports + 1 : 0
    let isRolledBack = seen.lowerReports >= Self.lowerReportsMax
    if isRolledBack || mark.position > seen.position { (seen.position, seen.lowerReports) = (mark.position, 0) }
    return isRolledBack
  }
}

/// Runs a `RollbackDetector` for a node process, and keeps its state in `peers.json`.
final class RollbackWatch: Sendable {
  private struct State: Sendable {
    var detector: RollbackDetector
    var saved: RollbackDetector
    var nextSave = Instant.zero
    var alerts: [(alert: StorageAlert, until: Instant)] = []
  }
  /// The shortest time between two writes of the file, and how long an alert is broadcast, in milliseconds.
  private static let (saveInterval, alertDuration): (UInt64, UInt64) = (2000, 600_000)

  private let file: String
  private let state: Guarded<State>

  init(directory: String) {
    file = directory + "/peers.json"
    let detector = RollbackDetector(json: Files.bytes(of: file)) ?? RollbackDetector()
    state = Guarded(State(detector: detector, saved: detector))
  }

  var alerts: [StorageAlert] {
    let now = SystemClock.now
    return state.withLock { $0.alerts.filter { $0.until > now }.map(\.alert) }
  }

  /// Examines the report of another machine of the same volume, and returns the alerts that it raises.
  func observe(_ other: MachineState) -> [StorageAlert] {
    guard let membership = other.membership else { return [] }
    let (address, now) = (membership.roster.machines[membership.machine].address, SystemClock.now)
    return state.withLock { state in
      var raised: [StorageAlert] = []
      for node in other.nodes {
        guard let mark = node.running?.log, state.detector.observe(mark, of: node.number) else { continue }
        let alert = StorageAlert(
          .diskRolledBack,
          message:
            "the disk of storage node \(NodeID(node.number)) on \(address) was rolled back to an older copy, and "
            + "has lost writes that it had acknowledged. The node fetches them from the others; keep all machines "
            + "running until it has caught up", node: nil, occurrence: mark.run)
        state.alerts.removeAll { $0.until <= now }
        state.alerts.append((alert, now.advanced(byMilliseconds: Self.alertDuration)))
        raised.append(alert)
      }
      return raised
    }
  }

  /// Writes the file if it is outdated, at most once per `saveInterval`; blocks.
  func saveIfDue() {
    let now = SystemClock.now
    let due = state.withLock { state -> RollbackDetector? in
      guard state.detector != state.saved, now >= state.nextSave else { return nil }
      (state.saved, state.nextSave) = (state.detector, now.advanced(byMilliseconds: Self.saveInterval))
      return state.detector
    }
    // A failed write leaves older positions in the file, which can hide a rollback after this process restarts. The
    // error is ignored, because a failure of this disk is already reported by the storage nodes that use it.
    if let due { try? Files.write(String(decoding: due.json, as: UTF8.self) + "\n", to: file, mode: 0o644) }
  }
}
