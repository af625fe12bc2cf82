import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisStorageNodeHost

extension StorageFleet {
  /// Returns the current state of a node's scrubber, after starting a fast scrub if `starts` is set; blocks.
  package func scrub(_ node: NodeID, starts: Bool) throws(StorageBackendError) -> ScrubReport {
    let report: ScrubReport?
    if let remote {
      report = try remote.scrub(node, starts: starts)
    } else {
      report = host(node)?.scrub(starts: starts)
    }
    guard let report else {
      throw StorageBackendError(
        .cannotOpen, operation: "scrub", file: nil, detail: "it is down, or its disk does not respond")
    }
    if starts { try scrubRequiredFiles() }
    return report
  }

  /// Verifies and repairs the small files that the next start needs, and throws if one stays damaged; blocks.
  package func scrubRequiredFiles() throws(StorageBackendError) {
    let damage: [StorageFleetEvent] = fileMonitor.check(scrubs: true, isWanted: { isRunning }) { eventQueue.emit($0) }
    guard !damage.isEmpty else { return }
    throw StorageBackendError(
      .cannotOpen, operation: "scrub", file: nil, detail: damage.map(\.description).joined(separator: "; "),
      advice: "repair the file before this machine restarts")
  }
}
