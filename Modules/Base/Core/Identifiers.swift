/// A log sequence number, which is the position of a record in the volume's log.
///
/// The writer assigns increasing LSNs and never reuses one. `.zero` precedes the first record. Source: P18 §2.1.
public struct LSN: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The number itself; 0 is before the first record.
  public let value: UInt64
  /// Creates an LSN from its number.
  @inlinable public init(_ value: UInt64) { self.value = value }
  /// Before the first record of any volume.
  @inlinable public static var zero: LSN { LSN(0) }
  /// Above every record that can exist.
  @inlinable public static var max: LSN { LSN(.max) }
  /// Returns the LSN that is higher by `count`, or `.max` if the sum overflows.
  @inlinable public func advanced(by count: UInt64) -> LSN {
    let (sum, overflow) = value.addingReportingOverflow(count)
    return LSN(overflow ? .max : sum)
  }
  /// Whether `lhs` comes before `rhs` in the volume's order.
  @inlinable public static func < (lhs: LSN, rhs: LSN) -> Bool { lhs.value < rhs.value }
  /// The number in decimal.
  public var description: String { value == .max ? "max" : String(value) }
}

/// The volume epoch: bumped each time a volume is opened for writing; a request with a lower one is refused.
///
/// Source: P18 §2.4.
public struct VolumeEpoch: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The number; 0 means "never opened".
  public let value: UInt32
  /// Creates an epoch from its number.
  @inlinable public init(_ value: UInt32) { self.value = value }
  /// Never opened.
  @inlinable public static var zero: VolumeEpoch { VolumeEpoch(0) }
  /// The next epoch.
  @inlinable public var next: VolumeEpoch { VolumeEpoch(value + 1) }
  /// Whether `lhs` is older.
  @inlinable public static func < (lhs: VolumeEpoch, rhs: VolumeEpoch) -> Bool { lhs.value < rhs.value }
  /// The number in decimal.
  public var description: String { String(value) }
}

/// A random number that distinguishes attempts to open a volume for writing at the same volume epoch.
///
/// If the volume's metadata store is restored from an older copy, two recoveries can choose the same epoch. A storage
/// node promises an epoch to only one `OpeningID`, so at most one of those attempts ever reaches a write quorum.
@usableFromInline package struct OpeningID: Hashable, Sendable, CustomStringConvertible {
  /// The number, or 0 if it is unspecified.
  @usableFromInline package let value: UInt32
  /// Creates an ID from its number.
  @inlinable package init(_ value: UInt32) { self.value = value }
  /// The unspecified ID, which appears in data that was written before these IDs existed.
  @inlinable package static var none: OpeningID { OpeningID(0) }
  /// Eight hexadecimal digits.
  @usableFromInline package var description: String { hexadecimal(UInt64(value), digits: 8) }
}

/// The membership epoch of one protection group: bumped at every change of its members or quorum rules.
///
/// Source: P18 §4.1.
@usableFromInline package struct MembershipEpoch: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The number; 0 means "no members yet".
  @usableFromInline package let value: UInt32
  /// Creates an epoch from its number.
  @inlinable package init(_ value: UInt32) { self.value = value }
  /// No members yet.
  @inlinable package static var zero: MembershipEpoch { MembershipEpoch(0) }
  /// The next epoch.
  @inlinable package var next: MembershipEpoch { MembershipEpoch(value + 1) }
  /// Whether `lhs` is older.
  @inlinable package static func < (lhs: MembershipEpoch, rhs: MembershipEpoch) -> Bool { lhs.value < rhs.value }
  /// The number in decimal.
  @usableFromInline package var description: String { String(value) }
}

/// The identity of a volume, with which a storage node detects messages that are meant for another volume.
public struct VolumeID: Hashable, Sendable, CustomStringConvertible {
  /// The number, chosen at creation.
  public let value: UInt64
  /// Creates an identity from its number.
  @inlinable public init(_ value: UInt64) { self.value = value }
  /// `vol-` and sixteen hexadecimal digits.
  public var description: String { "vol-" + hexadecimal(value, digits: 16) }
}

/// An object of the volume: an address space of pages (a file, or the catalog, which is object 0).
public struct ObjectID: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The number; 0 is the volume's own catalog.
  public let value: UInt64
  /// Creates an object identity from its number.
  @inlinable public init(_ value: UInt64) { self.value = value }
  /// The volume's own catalog of extents and protection groups; the volume's users never write to it.
  @inlinable package static var catalog: ObjectID { ObjectID(0) }
  /// Orders by number.
  @inlinable public static func < (lhs: ObjectID, rhs: ObjectID) -> Bool { lhs.value < rhs.value }
  /// The number in decimal.
  public var description: String { String(value) }
}

/// The address of a page: an object and the page's index in it.
public struct PageID: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The object that the page belongs to.
  public let object: ObjectID
  /// The page's place in the object, counted from 0.
  public let index: UInt64
  /// Creates an address.
  @inlinable public init(object: ObjectID, index: UInt64) {
    self.object = object
    self.index = index
  }
  /// Orders by object, then by index.
  @inlinable public static func < (lhs: PageID, rhs: PageID) -> Bool {
    lhs.object == rhs.object ? lhs.index < rhs.index : lhs.object < rhs.object
  }
  /// `object:index`.
  public var description: String { "\(object):\(index)" }
}

/// A protection group: the unit of replication, up to 10 GiB of pages held by (normally six) segments.
public struct ProtectionGroupID: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The number, counted from 0 in the order in which the groups were added to the volume.
  public let value: UInt32
  /// Creates a group identity from its number.
  @inlinable public init(_ value: UInt32) { self.value = value }
  /// Orders by number.
  @inlinable public static func < (lhs: ProtectionGroupID, rhs: ProtectionGroupID) -> Bool { lhs.value < rhs.value }
  /// `pg` and the number.
  public var description: String { "pg\(value)" }
}

/// A storage node: a server with one log, holding at most one segment of each group.
///
/// A segment is therefore named by its group and its node.
public struct NodeID: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The number, which is below 2^31.
  public let value: UInt32
  /// Creates a node identity from its number.
  @inlinable public init(_ value: UInt32) { self.value = value }
  /// Orders by number.
  @inlinable public static func < (lhs: NodeID, rhs: NodeID) -> Bool { lhs.value < rhs.value }
  /// `n` and the number.
  public var description: String { "n\(value)" }
}

/// An Availability Zone, counted from 0.
public struct ZoneID: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The number, counted from 0.
  public let value: UInt8
  /// Creates a zone identity from its number.
  @inlinable public init(_ value: UInt8) { self.value = value }
  /// Orders by number.
  @inlinable public static func < (lhs: ZoneID, rhs: ZoneID) -> Bool { lhs.value < rhs.value }
  /// A letter, `a` for the first.
  public var description: String { String(UnicodeScalar(UInt8(ascii: "a") + value % 26)) }
}

/// A sender or receiver of messages, such as a storage node or a database instance (writer or reader).
public struct PeerID: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The number of a storage node, or a number with bit 63 set for any other peer.
  public let value: UInt64
  /// Creates a peer from its encoded number, as on the wire.
  @inlinable public init(rawValue: UInt64) { value = rawValue }
  /// The peer that is a storage node.
  @inlinable public static func node(_ node: NodeID) -> PeerID { PeerID(rawValue: UInt64(node.value)) }
  /// The peer that is a database instance.
  @inlinable public static func instance(_ number: UInt32) -> PeerID { PeerID(rawValue: 1 << 63 | UInt64(number)) }
  /// The ID of the storage node, or nil if the peer is not a storage node.
  @inlinable public var node: NodeID? { value >> 63 == 0 ? NodeID(UInt32(truncatingIfNeeded: value)) : nil }
  /// Orders by encoded number: nodes before instances.
  @inlinable public static func < (lhs: PeerID, rhs: PeerID) -> Bool { lhs.value < rhs.value }
  /// The node's or instance's name.
  public var description: String { node.map(\.description) ?? "i\(value & 0xFFFF_FFFF)" }
}

/// A number of bytes.
public struct ByteCount: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The number; not negative.
  public let value: UInt64
  /// Creates a count of single bytes.
  @inlinable public init(_ value: UInt64) { self.value = value }
  /// Units of 1024 bytes.
  @inlinable public static func kibibytes(_ n: UInt64) -> ByteCount { ByteCount(n << 10) }
  /// Units of 1024 KiB.
  @inlinable public static func mebibytes(_ n: UInt64) -> ByteCount { ByteCount(n << 20) }
  /// Units of 1024 MiB.
  @inlinable public static func gibibytes(_ n: UInt64) -> ByteCount { ByteCount(n << 30) }
  /// Units of 1024 GiB.
  @inlinable public static func tebibytes(_ n: UInt64) -> ByteCount { ByteCount(n << 40) }
  /// Whether `lhs` is smaller.
  @inlinable public static func < (lhs: ByteCount, rhs: ByteCount) -> Bool { lhs.value < rhs.value }
  /// The size in the largest binary unit that does not exceed it, with at most one decimal.
  public var description: String {
    let units: [(UInt64, String)] = [(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")]
    for (size, name) in units where value >= size {
      let tenths = value / size * 10 + value % size * 10 / size
      return tenths % 10 == 0 ? "\(tenths / 10) \(name)" : "\(tenths / 10).\(tenths % 10) \(name)"
    }
    return "\(value) B"
  }
}

/// `value` in hexadecimal, padded with zeros to `digits`.
@usableFromInline package func hexadecimal(_ value: UInt64, digits: Int) -> String {
  let text = String(value, radix: 16)
  return String(repeating: "0", count: max(0, digits - text.count)) + text
}
