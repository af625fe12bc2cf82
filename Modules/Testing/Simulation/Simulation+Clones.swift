import BorealisArchive
import BorealisCore

// A clone is a separate simulation, with its own nodes, writers, faults and backup. It shares only the backup sinks
// with its parent, advances in step with the parent's virtual time, and continues after the parent has ended.
extension Simulation {
  private static let depthMax = 3

  var mayClone: Bool { travel.depth < Self.depthMax && travel.clonesBegun == 0 }

  func startClone(_ destination: Destination) {
    var smaller = options
    (smaller.seed, smaller.workload, smaller.readers) = (archiveChance.next(), .pages, min(1, options.readers))
    (smaller.transactions, smaller.safetyTime) = (
      options.transactions * 2 / 3, now.nanoseconds + options.safetyTime / 2
    )
    let clone = Simulation(smaller, sinks: travel.sinks)
    (clone.now, clone.travel.depth, clone.travel.cloneTarget) = (now, travel.depth + 1, destination)
    clone.begin()
    story.note(now, "\(destination.origin.commit.lsn) is cloned, with backup \(clone.sink.history)")
    travel.clones.append(clone)
    travel.clonesBegun += 1
    counts.clones += 1
    if travel.depth > 0 { counts.clonesOfClones += 1 }
  }

  /// Runs the clones up to `time`, and adopts the violations and the child clones of each one that has ended or failed.
  func runClones(until time: Instant) {
    for clone in travel.clones {
      clone.loop(until: time)
      guard clone.phase == .ended || !clone.verdicts.isEmpty else { continue }
      travel.clones = travel.clones.filter { $0 !== clone } + clone.travel.clones
      if let hold = clone.travel.cloneTarget?.origin.hold { travel.sinks.release(hold) }
      digest.mix(clone.digest.value)
      counts.addBackupCounts(of: clone.counts)
      guard !clone.verdicts.isEmpty else { continue }
      let name = "clone \(clone.sink.history)"
      for violation in clone.verdicts.violations { verdicts.report(violation.invariant, "\(name): \(violation.text)") }
      clone.traceFinalState()
      travel.traceOfClone = clone.story.lines.map { "\(name): \($0)" } + clone.travel.traceOfClone
      return
    }
  }
  /// Runs the clones to completion after this simulation has ended.
  func finishClones() {
    while verdicts.isEmpty, !travel.clones.isEmpty {
      now = now.advanced(byMilliseconds: 10)
      verdicts.now = now
      runClones(until: now)
    }
  }
}
