import BorealisCore

/// A record or a page version here whose bytes are wrong.
struct Damage: Sendable, Equatable {
  enum Kind: Sendable, Equatable { case record, page }
  var kind: Kind
  var group: ProtectionGroupID
  var page: PageID
  var lsn: LSN
  /// The page request under way.
  var request: UInt64 = 0
  /// What it asked for.
  var readPoint = LSN.zero
  /// Whom to ask next, as an index of member.
  var member = 0
  /// When to ask (again).
  var deadline = Instant.zero
  /// The page that came, on its way to the page store.
  var fetched: (lsn: LSN, image: [UInt8])?
  var isStaged = false

  static func == (a: Damage, b: Damage) -> Bool {
    a.kind == b.kind && a.group == b.group && a.page == b.page && a.lsn == b.lsn
  }
}

/// What is damaged on a node's disk, from when it is found until a good copy is durable.
struct DamageList: Sendable {
  var all: [Damage] = []
  /// How many damaged places were found, and repaired, since the node was opened.
  var counts: (found: UInt64, repaired: UInt64) = (0, 0)

  var isEmpty: Bool { all.isEmpty }
  /// Whether a peer's page waits to be staged, or is on its way to the page store.
  var hasFetched: Bool { all.contains { $0.fetched != nil } }

  func contains(_ group: ProtectionGroupID) -> Bool { all.contains { $0.group == group } }
  func contains(record lsn: LSN, group: ProtectionGroupID) -> Bool {
    all.contains { $0.kind == .record && $0.lsn == lsn && $0.group == group }
  }

  /// Notes a damage once.
  ///
  /// Where the list is full, a later scrub finds it again.
  mutating func add(_ damage: Damage) {
    guard all.count < StorageNodeLimits.damagesMax, !all.contains(damage) else { return }
    counts.found += 1
    all.append(damage)
  }

  /// Takes damages off the list, and counts them as repaired.
  mutating func repaired(where isRepaired: (Damage) -> Bool) {
    let before = all.count
    all.removeAll(where: isRepaired)
    counts.repaired += UInt64(before - all.count)
  }
  /// Takes in that a record was written anew.
  mutating func repaired(record lsn: LSN, group: ProtectionGroupID) {
    repaired { $0.kind == .record && $0.lsn == lsn && $0.group == group }
  }

  /// A copy of all pages begins: pages of before, on their way here, could bring back what it drops.
  mutating func forgetFetches(of group: ProtectionGroupID) {
    for k in all.indices where all[k].group == group && !all[k].isStaged {
      all[k].request = 0
      all[k].fetched = nil
    }
  }

  /// Stages the pages that peers sent in place of damaged ones.
  mutating func stageFetched(into store: inout NodeStore, pins: [LSN]) {
    for k in all.indices where !all[k].isStaged {
      guard let fetched = all[k].fetched else { continue }
      let damage = all[k]
      let isStaged =
        fetched.lsn == .zero
        ? store.stagePage(damage.group, damage.page, lsn: damage.readPoint, image: nil, pins: pins)
        : withPadded(fetched.image, store.pages.pageSize) {
          store.stagePage(damage.group, damage.page, lsn: fetched.lsn, image: $0, pins: pins)
        }
      guard isStaged else { return }
      all[k].isStaged = true
    }
  }

  /// Takes in that a job with pages has ended.
  mutating func jobEnded(succeeded: Bool) {
    if succeeded { return repaired(where: \.isStaged) }
    for k in all.indices { all[k].isStaged = false }
  }
}
