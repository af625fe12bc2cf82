import BorealisArchive
import BorealisCore
import BorealisGlobal
import BorealisVolume

/// The reason why a volume continues from another state than the last one that the database's clients may have seen.
///
/// It is stored in a page that is neither inherited nor replicated between Regions, no later than the change of state,
/// and it stays there until an engine has acted on it. `Modules/Storage/Formats-Archive.md` specifies the format.
package enum Rewind: UInt8, CaseIterable, Sendable {
  /// The volume was cloned or restored from a backup.
  case restore = 1
  case backtrack = 2
  /// The volume's Region has become the primary without a switchover.
  case failover = 3
  /// The volume's Region has left its global database.
  case detach = 4

  package static let page: PageID = PageID(object: Inheritance.firstReserved, index: 2)
  private static let version: UInt8 = 1

  /// The kind of rewind with which a volume begins to inherit from an encoded `VolumeOrigin`.
  init(inheriting origin: [UInt8]) { self = (try? VolumeOrigin(decoding: origin))?.left == nil ? .restore : .backtrack }
  /// Decodes the page, and returns nil if it is empty; a kind or a version of a later release counts as a backtrack.
  package init?(page bytes: [UInt8]) {
    guard bytes[0] != 0 else { return nil }
    self = (bytes[0] == Self.version ? Rewind(rawValue: bytes[1]) : nil) ?? .backtrack
  }
  package var encoded: [UInt8] { [Self.version, rawValue] }
}

extension VolumeWriterHost {
  /// Returns the rewind on which no engine has acted yet; blocks.
  ///
  /// Migration: the volumes that releases up to 0.5.0 have rewound, which have no record of that. Such a rewind is
  /// recognized by `witness` still being inherited.
  ///
  /// - Parameter witness: A page that the engine changes whenever it starts.
  package func pendingRewind(witness: PageID?) throws(VolumeError) -> Rewind? {
    guard rawPagesInUse(of: Rewind.page.object, from: 0) != nil else { return nil }
    do throws(VolumeError) { if let recorded = Rewind(page: try ownPage(Rewind.page)) { return recorded } } catch {
      // A lost page may have recorded a rewind. `clearRewind` replaces it.
      guard error.code == .damaged else { throw error }
      return .backtrack
    }
    guard let witness, let reader = inheritedReader else { return nil }
    let scratch: UnsafeMutableRawBufferPointer = .allocate(byteCount: pageSize, alignment: 16)
    defer { scratch.deallocate() }
    let isOwn: Bool = try reader.inheritance.isOwn(witness, scratch: scratch) { page, buffer throws(VolumeError) in
      try driver.read(page, at: nil, into: buffer)
    }
    // The ownership bits are discarded when the inheritance ends, which may have happened meanwhile.
    return isOwn || !reader.isActive() ? nil : Rewind(inheriting: reader.inheritance.origin)
  }
  /// Durably records that the engine has acted on the pending rewind; blocks.
  package func clearRewind() throws(VolumeError) {
    try writeOwn([UInt8](repeating: 0, count: pageSize), to: Rewind.page)
  }
}

extension RegionMachine where Volume == ReplicatedVolume {
  /// Records `rewind` on the Region's volume; call this before `promote` or `found`.
  package mutating func record(_ rewind: Rewind) throws(VolumeError) {
    try writeBeforeLeaving(rewind.encoded, to: Rewind.page)
  }
}
