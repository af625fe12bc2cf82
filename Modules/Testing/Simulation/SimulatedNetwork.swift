import BorealisCore

/// How well messages travel.
///
/// Times in nanoseconds, chances in thousandths.
public struct NetworkQuality: Sendable, Hashable {
  /// Shortest delay.
  public var delayMin: UInt64
  /// Longest delay of ordinary messages; the difference makes messages overtake each other.
  public var delayMax: UInt64
  /// Longest delay of a message that is held up.
  public var delayTail: UInt64
  /// How many messages are held up.
  public var slowPerMille: UInt64
  /// How many messages are lost.
  public var lossPerMille: UInt64
  /// How many messages arrive twice.
  public var duplicatePerMille: UInt64
  /// How many messages arrive with a flipped bit, in 1/100,000.
  public var corruptPer100000: UInt64

  /// Makes a quality.
  public init(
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
  /// Nothing is lost or held up.
  public static var good: NetworkQuality { NetworkQuality() }

  /// The same without the kinds of trouble that are not in `faults`.
  func limited(to faults: FaultClass) -> NetworkQuality {
    var quality = self
    if !faults.contains(.delay) { quality.slowPerMille = 0 }
    if !faults.contains(.loss) { quality.lossPerMille = 0 }
    if !faults.contains(.duplication) { quality.duplicatePerMille = 0 }
    if !faults.contains(.corruption) { quality.corruptPer100000 = 0 }
    return quality
  }
}

/// The network between nodes and instances: loses, delays, reorders, repeats and damages messages; can be cut.
struct SimulatedNetwork {
  /// A cut between the peers of `side` and all others; one way: only messages out of `side` are lost.
  struct Cut {
    var id: Int
    var side: [PeerID]
    var isOneWay: Bool
    /// The peers from which `side` is cut off; nil: all others.
    var others: [PeerID]?
  }
  /// What becomes of a message: up to two arrivals.
  struct Fate {
    var delays: (UInt64?, UInt64?) = (nil, nil)
    var isCorrupt = false
  }
  var quality: NetworkQuality
  private(set) var cuts: [Cut] = []
  /// The host in whose process an instance runs, and whose cuts it shares.
  var homes: [PeerID: PeerID] = [:]
  private var nextCut = 0
  private(set) var sent: UInt64 = 0
  private(set) var lost: UInt64 = 0

  init(quality: NetworkQuality) { self.quality = quality }

  /// Cuts `side` off; returns the cut's number.
  mutating func cut(_ side: [PeerID], from others: [PeerID]? = nil, oneWay: Bool) -> Int {
    nextCut += 1
    cuts.append(Cut(id: nextCut, side: side, isOneWay: oneWay, others: others))
    return nextCut
  }
  /// Mends one cut.
  mutating func mend(_ id: Int) { cuts.removeAll { $0.id == id } }
  /// Mends all.
  mutating func mendAll() { cuts.removeAll() }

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

  /// Draws the fate of a message.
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
