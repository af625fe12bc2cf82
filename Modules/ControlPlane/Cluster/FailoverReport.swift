import BorealisClusterModel

/// The result and the timeline of a failover; all times are in nanoseconds since 1970-01-01 UTC.
public struct FailoverReport: Hashable, Sendable, Codable, CustomStringConvertible {
  /// The possible causes of a failover.
  public enum Cause: String, Hashable, Sendable, Codable {
    /// An operator or a program requested the failover.
    case planned
    /// The writer stopped or crashed.
    case writerEnded
    /// The writer stopped responding to health checks.
    case writerUnresponsive
    /// The writer's zone was lost.
    case zoneLost
  }
  /// The cause of the failover.
  public var cause: Cause
  /// The name of the old writer.
  public var oldWriter: String
  /// The name of the new writer.
  public var newWriter: String
  /// The volume epoch of the old writer.
  public var oldEpoch: UInt64
  /// The volume epoch of the new writer; storage nodes reject writes from lower epochs.
  public var newEpoch: UInt64
  /// The time of the old writer's last successful health check, or of the request for a planned failover.
  public var failedAt: UInt64
  /// The time at which the failure was detected, or at which the old writer was ready for a planned failover.
  public var detectedAt: UInt64
  /// The time at which the old writer had been fenced and the volume recovered.
  public var fencedAt: UInt64
  /// The time at which the engine of the new writer was running.
  public var promotedAt: UInt64
  /// The time from which the cluster endpoint routed to the new writer.
  public var endpointMovedAt: UInt64

  package init(
    cause: Cause, oldWriter: String, newWriter: String, oldEpoch: UInt64, newEpoch: UInt64, failedAt: UInt64,
    detectedAt: UInt64, fencedAt: UInt64, promotedAt: UInt64, endpointMovedAt: UInt64
  ) {
    (self.cause, self.oldWriter, self.newWriter) = (cause, oldWriter, newWriter)
    (self.oldEpoch, self.newEpoch, self.failedAt, self.detectedAt) = (oldEpoch, newEpoch, failedAt, detectedAt)
    (self.fencedAt, self.promotedAt, self.endpointMovedAt) = (fencedAt, promotedAt, endpointMovedAt)
  }

  /// The time without a writer, in milliseconds.
  ///
  /// It runs from `failedAt`, or from `detectedAt` for a planned failover, to `endpointMovedAt`. It is zero if the end
  /// appears to precede the start, because the clock was set back.
  public var milliseconds: Double {
    Double(endpointMovedAt - min(endpointMovedAt, cause == .planned ? detectedAt : failedAt)) / 1_000_000
  }

  /// The timeline in one line.
  public var description: String {
    func after(_ time: UInt64) -> UInt64 { (time &- min(time, failedAt)) / 1_000_000 }
    return
      "\(oldWriter) -> \(newWriter), epoch \(newEpoch): \(cause == .planned ? "prepared" : "detected") after \(after(detectedAt)), "
      + "fenced \(after(fencedAt)), promoted \(after(promotedAt)), endpoint moved \(after(endpointMovedAt)) ms"
  }
  /// The timeline with one line for each step.
  public var timeline: String {
    func line(_ name: String, _ time: UInt64) -> String {
      let tenths = (time &- min(time, failedAt)) / 100_000
      let text = "+\(tenths / 10).\(tenths % 10) ms"
      return "  " + name + String(repeating: " ", count: max(1, 34 - name.count - text.count)) + text
    }
    return [
      "failover (\(cause.rawValue)): \(oldWriter), epoch \(oldEpoch) -> \(newWriter), epoch \(newEpoch)",
      line(cause == .planned ? "requested" : "last sign of life", failedAt),
      line(cause == .planned ? "prepared" : "detected", detectedAt),
      line("fenced and recovered", fencedAt), line("promoted", promotedAt), line("endpoint moved", endpointMovedAt),
    ].joined(separator: "\n")
  }
}

/// The rule that chooses the reader to promote when the writer fails.
package enum FailoverChoice {
  /// An instance that could be promoted.
  package struct Candidate: Hashable, Sendable {
    /// The instance.
    package var instance: InstanceIdentifier
    /// The instance's promotion tier.
    package var tier: PromotionTier
    /// The instance's capacity.
    package var capacity: InstanceCapacity
    /// Creates a candidate.
    package init(_ instance: InstanceIdentifier, tier: PromotionTier, capacity: InstanceCapacity) {
      self.instance = instance
      self.tier = tier
      self.capacity = capacity
    }
  }
  /// Sorts candidates in the order of promotion: by lowest tier, then by largest capacity, then by name.
  ///
  /// Source: Aurora user guide, "Fault tolerance". Aurora breaks the last tie arbitrarily; Borealis uses the name, so
  /// that the choice is predictable.
  package static func order(_ candidates: [Candidate]) -> [Candidate] {
    candidates.sorted {
      if $0.tier != $1.tier { return $0.tier < $1.tier }
      if $0.capacity != $1.capacity { return $0.capacity > $1.capacity }
      return $0.instance < $1.instance
    }
  }
}
