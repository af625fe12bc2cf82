import BorealisCore
import BorealisWire

/// How much of its term's log a primary may have sent to each other Region.
///
/// The primary stores this on its own volume, so an older copy of the volume also has the older limits. A secondary
/// whose position is above its limit therefore has commits of a history that the volume has lost. LSNs and volume
/// epochs alone cannot show that, because the older copy assigns the same ones again.
///
/// Invariant: a limit is durably lifted before anything is sent to its Region, and is set again whenever the volume is
/// opened. Only durable records are sent, and no recovery loses those, so a crash never looks like a lost history.
package struct Deliveries: Hashable, Sendable {
  struct Entry: Hashable, Sendable {
    var region: String
    /// The highest LSN that may have been sent, or `.max` if the Region has had a session in this opening.
    var limit: LSN
    /// The position of the Region, if that was found above its limit.
    var ahead: GlobalPosition?
  }
  private static let version: UInt8 = 1
  private static let entriesMax: Int = 4 * GlobalRecord.membersMax

  /// The end of the volume's last truncation range when the limits were set, which identifies that opening.
  private var opening: LSN
  /// The limit of the Regions that have no entry.
  private var others: LSN = .zero
  private var entries: [Entry] = []

  /// Creates the limits of a term in which nothing has been sent.
  package init(voided: [LSNRange]) { opening = voided.last?.through ?? .zero }

  /// Sets the limits again for a volume that has been opened, or whose state machine is replaced.
  package init(after stored: Deliveries?, voided: [LSNRange], vdl: LSN) {
    self = stored ?? Deliveries(voided: [])
    let recoveries: Int = voided.count { [opening] in $0.through > opening }
    let end: LSN = recoveries > 0 ? voided[voided.count - 1].after : vdl
    // Migration: release 0.6.0 sends its log without keeping the limits, and drops them when it saves its state. Every
    // opening that does keep them writes to the volume, so a further truncation range belongs to one that did not.
    let isUnknown: Bool = stored == nil || recoveries > 1
    if isUnknown { others = end }
    for i in entries.indices where isUnknown || entries[i].limit == .max { entries[i].limit = end }
    opening = voided.last?.through ?? .zero
  }

  /// The Regions that have commits which the volume has lost, with their positions.
  package var ahead: [(region: String, position: GlobalPosition)] {
    entries.compactMap { entry in entry.ahead.map { (entry.region, $0) } }
  }
  package func limit(of region: String) -> LSN { entries.first { $0.region == region }?.limit ?? others }

  package mutating func lift(_ region: String) {
    let i: Int = index(of: region)
    entries[i].limit = .max
  }
  package mutating func noteAhead(_ region: String, at position: GlobalPosition) {
    let i: Int = index(of: region)
    entries[i].ahead = position
  }
  /// Stops counting former members as ahead; their limits stay, because they may return.
  mutating func keepAhead(among members: [GlobalRecord.Member]) {
    func isMember(_ entry: Entry) -> Bool { members.contains { $0.name == entry.region } }
    for i in entries.indices where !isMember(entries[i]) { entries[i].ahead = nil }
    while entries.count > Self.entriesMax, let i = entries.firstIndex(where: { !isMember($0) && $0.limit != .max }) {
      others = max(others, entries.remove(at: i).limit)
    }
  }
  private mutating func index(of region: String) -> Int {
    if let known = entries.firstIndex(where: { $0.region == region }) { return known }
    entries.append(Entry(region: region, limit: others))
    return entries.count - 1
  }

  // MARK: Encoding

  func encode(into bytes: inout [UInt8]) {
    bytes.append(Self.version)
    bytes.append(opening)
    bytes.append(others)
    bytes.appendInteger(UInt32(entries.count))
    for entry in entries {
      bytes.append(text: entry.region)
      bytes.append(entry.limit)
      bytes.append(entry.ahead)
    }
  }
  /// Decodes the limits, and returns nil if there are none or they have the version of a later release.
  init?(from r: inout ByteReader) throws(DecodeError) {
    guard r.remaining > 0, try r.u8() == Self.version else { return nil }
    (opening, others) = (try r.lsn(), try r.lsn())
    for _ in 0..<(try r.count(itemSize: 40)) {
      entries.append(Entry(region: try r.text(), limit: try r.lsn(), ahead: try r.position()))
    }
  }
}
