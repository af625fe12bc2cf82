import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode

// An operator's scrub, and the rule that a node which it calls whole would restart without finding damage.
extension Simulation {
  /// Requests a scrub of a running node that has none in progress, preferably of a damaged one.
  func requestScrub() -> Bool {
    let idle: [SimulatedNode] = nodes.filter { $0.process?.machine.statistics.scrub?.fastPercent == nil && $0.isUp }
    let damaged: [SimulatedNode] = idle.filter { fleet[$0.id].hasRot }
    let choices: [SimulatedNode] = damaged.isEmpty ? idle : damaged
    guard !choices.isEmpty else { return false }
    let node: SimulatedNode = choices[worldChance.index(choices.count)]
    story.note(now, "the operator requests a scrub of \(node.id)")
    node.process?.machine.requestScrub()
    watchScrub(
      of: node, incarnation: node.incarnation, damages: fleet[node.id].damages,
      lastChunk: node.process?.machine.layout.chunks.last?.sequence ?? 0)
    return true
  }

  /// Waits until the node is called whole; that says nothing about damage which happens after the request.
  private func watchScrub(of node: SimulatedNode, incarnation: UInt32, damages: Int, lastChunk: UInt64) {
    guard let process = node.process, node.incarnation == incarnation, fleet[node.id].damages == damages,
      !node.mayHavePlaceholders, let report = process.machine.statistics.scrub
    else { return }
    guard report.fastPercent == nil, report.isUnverified != true else {
      return after(nodeTickInterval) {
        $0.watchScrub(of: node, incarnation: incarnation, damages: damages, lastChunk: lastChunk)
      }
    }
    story.note(now, "the scrub calls \(node.id) whole")
    // A chunk that was begun after the request may have a bad sector in space that was unused when it was scrubbed.
    let layout: DiskLayout = process.machine.layout
    let hasUnusedBadSector: Bool = layout.chunks.contains { chunk in
      let unused: Range<UInt64> = chunk.records.bytes.upperBound..<(chunk.records.offset + UInt64(layout.chunkSize))
      return chunk.sequence > lastChunk && chunk.index == nil
        && node.disk.device.damage.contains { sector, damage in
          sector.file == .log && damage == .unreadable && sector.range.overlaps(unused)
        }
    }
    guard !hasUnusedBadSector else { return }
    // Any other planted bug is to be found by its own checker.
    guard options.plantedBug == nil || options.plantedBug == .scrubOmitsJournal,
      let problem = process.machine.problemAtRestart(now: now)
    else { return }
    verdicts.report(.machine, "a scrub calls \(node.id) whole, but after a restart \(problem)")
  }
}
