import BorealisArchive
import BorealisCore
import BorealisVolume

/// A Region's membership and replication position in a global database, stored on its own volume.
///
/// The state matches the volume's pages even after a crash. A volume that assigns its own LSNs saves the state in the
/// same mini-transaction as the pages. A mirroring volume instead derives `position` from its VDL and from its
/// `MirrorMark`, a page that records a commit of the primary that the volume has reached.
/// `Modules/Storage/Formats-Archive.md` specifies the format.
package struct RegionState: Hashable, Sendable {
  /// The object that stores the state, and the one that buffers changes that are too large for one mini-transaction.
  package static let (object, spool) = (ObjectID(.max - 1), ObjectID(.max - 2))
  private static let magic: UInt64 = 0x4E4F_4947_4552_4252
  private static let version: UInt32 = 1
  private static let bytesMax = 1 << 16

  /// The Region's name.
  package var name: String
  /// The configuration of the global database: its Regions, its primary and its term.
  package var record: GlobalRecord
  /// The Region's position in the history of the global database.
  ///
  /// For a secondary, it is the primary's commit that the pages match, or nil during the initial copy. For a primary,
  /// it is the position at which the Region became the primary.
  package var position: GlobalPosition?
  /// The number of bytes in the staging object `spool` that must be applied before the pages match `position`.
  package var unapplied: UInt64 = 0
  /// What a primary may have sent in its term; nil for a secondary.
  package var deliveries: Deliveries?

  package var isPrimary: Bool { record.primary == name && position?.term == record.term }
  /// Whether the pages are consistent, that is, equal to a state that the database has had.
  package var isWhole: Bool { position != nil && unapplied == 0 }
  /// Whether this is a primary that has lost commits which a secondary has, and so must neither write nor send its log.
  package var isBehind: Bool { deliveries?.ahead.isEmpty == false }

  /// Returns whether this is a primary whose volume has lost the history from which the later term of `next` began.
  ///
  /// Its LSNs then say nothing about which commits it shares with the new primary.
  package func hasLostHistory(before next: GlobalRecord) -> Bool {
    guard isPrimary, let fork = next.fork, fork.term == record.term else { return isBehind }
    // A primary stores a switchover before any other Region learns of it.
    return isBehind || fork.isOrderly || LSN(fork.lsns.lowerBound) > deliveries?.limit(of: next.primary) ?? .max
  }

  package var encoded: [UInt8] {
    var body: [UInt8] = []
    // The fields that change with each commit come first and have a fixed size, so that a commit changes only a few
    // bytes of the first page.
    body.append(position)
    body.appendInteger(unapplied)
    body.append(text: name)
    body.appendInteger(record.identity)
    body.append(record.term)
    body.appendInteger(record.revision)
    body.append(text: record.primary)
    body.append(record.fork.map { $0.isOrderly ? 2 : 1 } ?? 0)
    body.append(record.fork?.term ?? Term(generation: 0, nonce: 0))
    body.appendInteger(record.fork?.lsns.lowerBound ?? 0)
    body.appendInteger(record.fork?.lsns.upperBound ?? 0)
    body.appendInteger(record.recoveryPoint ?? .max)
    body.appendInteger(UInt32(record.members.count))
    for member in record.members {
      body.append(text: member.name)
      body.append(text: member.address)
      body.append(member.isCounted ? 1 : 0)
    }
    deliveries?.encode(into: &body)
    var bytes: [UInt8] = []
    bytes.appendInteger(Self.magic)
    bytes.appendInteger(Self.version)
    bytes.appendInteger(UInt32(body.count))
    return bytes + body
  }
  /// Adds the writes that store this state to a mini-transaction.
  func write(into transaction: inout MiniTransaction) {
    let (bytes, size) = (encoded, transaction.pageSize)
    for start in stride(from: 0, to: bytes.count, by: size) {
      let page = PageID(object: Self.object, index: UInt64(start / size))
      transaction.write(page, at: 0, Array(bytes[start..<min(bytes.count, start + size)]))
    }
  }

  /// Reads a volume's state, and returns nil if the volume has never belonged to a global database.
  package static func load(_ read: (PageID) throws(VolumeError) -> [UInt8]) throws(VolumeError) -> RegionState? {
    var bytes = try read(PageID(object: object, index: 0))
    let size = bytes.count
    let head = bytes.decoded { r throws(DecodeError) in
      (magic: try r.u64(), version: try r.u32(), count: Int(try r.u32()))
    }
    guard let head, head.magic == magic else { return nil }
    while bytes.count < 16 + min(head.count, bytesMax) {
      bytes += try read(PageID(object: object, index: UInt64(bytes.count / size)))
    }
    // The rest of the page may be left over from a longer state.
    let body: [UInt8] = Array(bytes[16...].prefix(head.count))
    guard head.version == version, let state = body.decoded(RegionState.init(from:)) else {
      throw VolumeError(
        .damaged, operation: "open",
        detail: "the volume's global database state was written by a later version of Borealis; upgrade to open it")
    }
    return state
  }
}

extension RegionState {
  private init(from r: inout ByteReader) throws(DecodeError) {
    (position, unapplied, name) = (try r.position(), try r.u64(), try r.text())
    record = GlobalRecord(
      identity: try r.u64(), term: try r.term(), revision: try r.u64(), primary: try r.text(), members: [])
    let (kind, term, from, through) = (try r.u8(), try r.term(), try r.u64(), try r.u64())
    if kind != 0, from <= through {
      record.fork = GlobalRecord.Fork(term: term, lsns: from...through, isOrderly: kind == 2)
    }
    let bound = try r.u64()
    record.recoveryPoint = bound == .max ? nil : bound
    for _ in 0..<(try r.count(itemSize: 9)) {
      var member = GlobalRecord.Member(name: try r.text(), address: try r.text())
      member.isCounted = try r.u8() != 0
      record.members.append(member)
    }
    deliveries = try Deliveries(from: &r)
  }
}

extension ObjectID {
  /// Whether the object is replicated between Regions; all other objects are local to each volume.
  package var isShared: Bool { self != .catalog && self < Inheritance.firstReserved }
}
