import BorealisCore

/// Plans one scrub of a history, which verifies the checksums of all its objects, and then applies the log.
///
/// The state of the scrubs is in the names of small objects in the history, so any process can continue a scrub that
/// another has begun. Times are in nanoseconds since 1970.
package struct ArchiveScrub: Sendable {
  package static let day: UInt64 = 86_400_000_000_000
  /// The time within which every object must be read.
  package static let period: UInt64 = 7 * day
  /// The time between the starts of two scrubs, which leaves two days of `period` for the second one to finish.
  package static let interval: UInt64 = 5 * day
  /// The number of characters of an object's name that fit into the name of a progress record.
  private static let cursorLength: Int = 56

  /// The prefix of a cursor in the second phase, which sorts after the names of all objects.
  private static let replayCursor: String = "redo/"

  /// The time at which the scrub began.
  package let begin: UInt64
  /// The objects that remain to be read, in ascending order.
  package let remaining: [String]
  /// The end of the base backup and the page before which the log has been applied.
  package let replayed: (base: LSN, page: PageID)
  /// The existing records, which the completion of this scrub replaces.
  package let replaced: [String]

  /// Continues a scrub that began at `start` or later, or else begins one; returns nil if such a scrub is complete.
  package init?(of map: ArchiveMap, since start: UInt64, now: UInt64, plantedBug: DamageBug? = nil) {
    if let last = map.verifiedAt(now: now), last >= start { return nil }
    var (begin, cursor): (UInt64, Substring) = (now, "")
    for record in map.names(in: ArchiveName.scrubs) {
      let fields = record.dropFirst(ArchiveName.scrubs.count)
      guard let time = UInt64(fields.prefix(16), radix: 16), start <= time, time <= now else { continue }
      (begin, cursor) = (time, fields.dropFirst(17))
    }
    let parts = plantedBug == .scrubSkipsReusedParts ? map.allBases.map(\.partPrefix) : ["pages/"]
    self.begin = begin
    remaining = (["base/", "log/"] + parts).flatMap { map.names(in: $0) }.filter { $0[...] >= cursor }
    let n: [UInt64] = (ArchiveName.numbers(String(cursor), in: Self.replayCursor) ?? []) + [0, 0, 0]
    replayed = (LSN(n[0]), PageID(object: ObjectID(n[1]), index: n[2]))
    replaced = (map.names(in: ArchiveName.scrubs) + map.names(in: ArchiveName.verified)).filter { [begin] in
      $0 != Self.completion(at: begin)
    }
  }
  /// Returns the name of the record that all objects before `name` have been read.
  package func progress(before name: String) -> String {
    ArchiveName.make(ArchiveName.scrubs, [begin]) + "/" + name.prefix(Self.cursorLength)
  }
  /// Returns the name of the record that all objects have been read, and that the log has been applied up to a page.
  package func progress(replayed base: LSN, before page: PageID) -> String {
    progress(before: ArchiveName.make(Self.replayCursor, [base.value, page.object.value, page.index]))
  }
  /// Returns the name of the record that every object has been read or written at `time` or later.
  package static func completion(at time: UInt64) -> String { ArchiveName.make(ArchiveName.verified, [time]) }
}

extension ArchiveMap {
  /// Returns the time since which every object has been read or written, or nil if no scrub is recorded.
  ///
  /// A record from the future is ignored, so that a wrong clock cannot postpone the next scrub.
  package func verifiedAt(now: UInt64) -> UInt64? {
    names(in: ArchiveName.verified).compactMap { ArchiveName.numbers($0, in: ArchiveName.verified)?.first }
      .last { $0 <= now }
  }
}
