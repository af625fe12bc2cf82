import BorealisCore

/// The latency and fault rates of the simulated network.
///
/// Times are in nanoseconds.
package struct NetworkQuality: Sendable, Hashable {
  /// Shortest delay.
  package var delayMin: UInt64
  /// The longest delay of an ordinary message; delays vary from `delayMin` to this value, which reorders messages.
  package var delayMax: UInt64
  /// The longest delay of a slow message.
  package var delayTail: UInt64
  /// The number of slow messages per thousand.
  package var slowPerMille: UInt64
  /// The number of lost messages per thousand.
  package var lossPerMille: UInt64
  /// The number of duplicated messages per thousand.
  package var duplicatePerMille: UInt64
  /// The number of messages with a flipped bit per 100,000.
  package var corruptPer100000: UInt64

  /// Creates network settings that have no faults by default.
  package init(
    delayMin: UInt64 = 50_000, delayMax: UInt64 = 400_000, delayTail: UInt64 = 5_000_000, slowPerMille: UInt64 = 0,
    lossPerMille: UInt64 = 0, duplicatePerMille: UInt64 = 0, corruptPer100000: UInt64 = 0
  ) {
    self.delayMin = delayMin
    self.delayMax = delayMax
    self.delayTail = delayTail
    self.slowPerMille = slowPerMille
    self.lossPerMille = lossPerMille
    self.duplicatePerMille = duplicatePerMille
    self.corruptPer100000 = corruptPer100000
  }
  /// A network without faults.
  package static var good: NetworkQuality { NetworkQuality() }

  /// Returns these settings with all faults disabled that are not in `faults`.
  func limited(to faults: FaultClass) -> NetworkQuality {
    var quality = self
    if !faults.contains(.delay) { quality.slowPerMille = 0 }
    if !faults.contains(.loss) { quality.lossPerMille = 0 }
    if !faults.contains(.duplication) { quality.duplicatePerMille = 0 }
    if !faults.contains(.corruption) { quality.corruptPer100000 = 0 }
    return quality
  }
}

/// The network between nodes and instances, which can lose, delay, reorder, duplicate and corrupt messages.
struct SimulatedNetwork {
  /// A partition between `side` and other peers.
  ///
  /// A one-way partition drops only the messages that `side` sends.
  struct Cut {
    var id: Int
    var side: [PeerID]
    var isOneWay: Bool
    /// The peers from which `side` is cut off; nil: all others.
    var others: [PeerID]?
  }
  /// The outcome of sending a message, which is delivered zero, one or two times.
  struct Fate {
    var delays: (UInt64?, UInt64?) = (nil, nil)
    var isCorrupt = false
  }
  var quality: NetworkQuality
  private(set) var cuts: [Cut] = []
  /// The host that runs each instance; a partition that cuts off a host also cuts off its instances.
  var homes: [PeerID: PeerID] = [:]
  private var nextCut = 0
  private(set) var sent: UInt64 = 0
  private(set) var lost: UInt64 = 0

  init(quality: NetworkQuality) { self.quality = quality }

  /// Partitions `side` from other peers, and returns the partition's ID.
  mutating func cut(_ side: [PeerID], from others: [PeerID]? = nil, oneWay: Bool) -> Int {
    nextCut += 1
    cuts.append(Cut(id: nextCut, side: side, isOneWay: oneWay, others: others))
    return nextCut
  }
  /// Ends one partition.
  mutating func endPartition(_ id: Int) { cuts.removeAll { $0.id == id } }
  /// Ends all partitions.
  mutating func endAllPartitions() { cuts.removeAll() }

  /// Whether a message from `a` to `b` cannot pass.
  func isCut(_ a: PeerID, _ b: PeerID) -> Bool {
    guard !cuts.isEmpty else { return false }
    let (a, b) = (homes[a] ?? a, homes[b] ?? b)
    for cut in cuts {
      let from = cut.side.contains(a)
      let to = cut.side.contains(b)
      if from != to, from || !cut.isOneWay, cut.others?.contains(from ? b : a) ?? true { return true }
    }
    return false
  }

  /// Decides at random whether, when and how often a message is delivered.
  mutating func fate(from: PeerID, to: PeerID, _ generator: inout DeterministicGenerator) -> Fate {
    sent += 1
    var fate = Fate()
    if isCut(from, to) || (quality.lossPerMille > 0 && generator.chance(quality.lossPerMille, in: 1000)) {
      lost += 1
      return fate
    }
    fate.delays.0 = delay(&generator)
    if quality.duplicatePerMille > 0, generator.chance(quality.duplicatePerMille, in: 1000) {
      fate.delays.1 = delay(&generator)
    }
    if quality.corruptPer100000 > 0 { fate.isCorrupt = generator.chance(quality.corruptPer100000, in: 100_000) }
    return fate
  }

  private func delay(_ generator: inout DeterministicGenerator) -> UInt64 {
    if quality.slowPerMille > 0, generator.chance(quality.slowPerMille, in: 1000) {
      return generator.within(quality.delayMax...max(quality.delayMax, quality.delayTail))
    }
    return generator.within(quality.delayMin...max(quality.delayMin, quality.delayMax))
  }
}
