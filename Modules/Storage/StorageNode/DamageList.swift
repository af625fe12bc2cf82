import BorealisCore

/// A corrupt record or page version on this node, and the progress of its repair from a peer.
struct Damage: Sendable, Equatable {
  enum Kind: Sendable, Equatable { case record, page }
  var kind: Kind
  var group: ProtectionGroupID
  var page: PageID
  var lsn: LSN
  /// The ID of the outstanding page request, or 0 if there is none.
  var request: UInt64 = 0
  /// The read point of that request.
  var readPoint = LSN.zero
  /// The index of the group member that was asked last; members are asked in turn.
  var member = 0
  /// The time at which the next request is sent.
  var deadline = Instant.zero
  /// The page that a peer has sent, until it is installed in the page store.
  var fetched: (lsn: LSN, image: [UInt8])?
  var isStaged = false

  static func == (a: Damage, b: Damage) -> Bool {
    a.kind == b.kind && a.group == b.group && a.page == b.page && a.lsn == b.lsn
  }
}

/// Tracks the corrupt records and pages of a node from their detection until an intact copy is durable.
struct DamageList: Sendable {
  var all: [Damage] = []
  /// The numbers of corrupt items found and repaired since the node started.
  var counts: (found: UInt64, repaired: UInt64) = (0, 0)

  var isEmpty: Bool { all.isEmpty }
  /// Whether a page from a peer has not been installed yet.
  var hasFetched: Bool { all.contains { $0.fetched != nil } }

  func contains(_ group: ProtectionGroupID) -> Bool { all.contains { $0.group == group } }
  func contains(record lsn: LSN, group: ProtectionGroupID) -> Bool {
    all.contains { $0.kind == .record && $0.lsn == lsn && $0.group == group }
  }

  /// Adds an item unless it is already listed.
  ///
  /// If the list is full, the item is dropped, and the scrubber finds it again later.
  mutating func add(_ damage: Damage) {
    guard all.count < StorageNodeLimits.damagesMax, !all.contains(damage) else { return }
    counts.found += 1
    all.append(damage)
  }

  /// Removes the matching items and counts them as repaired.
  mutating func repaired(where isRepaired: (Damage) -> Bool) {
    let before = all.count
    all.removeAll(where: isRepaired)
    counts.repaired += UInt64(before - all.count)
  }
  /// Removes the item for a record that has been written to the log again.
  mutating func repaired(record lsn: LSN, group: ProtectionGroupID) {
    repaired { $0.kind == .record && $0.lsn == lsn && $0.group == group }
  }

  /// Cancels a group's page requests when a page copy begins, because their replies could restore pages that it drops.
  mutating func forgetFetches(of group: ProtectionGroupID) {
    for k in all.indices where all[k].group == group && !all[k].isStaged {
      all[k].request = 0
      all[k].fetched = nil
    }
  }

  /// Stages the pages that peers have sent to replace corrupt ones.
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

  /// Completes the staged repairs when their job has succeeded, or marks them to be staged again.
  mutating func jobEnded(succeeded: Bool) {
    if succeeded { return repaired(where: \.isStaged) }
    for k in all.indices { all[k].isStaged = false }
  }
}
