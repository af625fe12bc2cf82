import BorealisCore

// Backups within the retention period are given up only for lack of space, the oldest first. Before it deletes them,
// a collection records the time up to which it gives them up, in the name of an object.
extension ArchiveName {
  /// Returns the name of the record that the commits before `time` were given up.
  package static func shortening(before time: UInt64) -> String { make(shortened, [time]) }
}

extension ArchiveMap {
  /// Returns the time before which commits of the retention period were given up, or nil if none were.
  ///
  /// A time after `now` comes from a clock that was ahead, and is ignored.
  package func givenUpBefore(since start: UInt64, now: UInt64) -> UInt64? {
    names(in: ArchiveName.shortened).compactMap { ArchiveName.numbers($0, in: ArchiveName.shortened)?.first }
      .last { start < $0 && $0 <= now }
  }
  /// Returns about the largest budget of the restorable window that frees `shortage` bytes, or 0 if none does.
  ///
  /// - Parameter freed: Returns the bytes that a collection with a budget deletes. That can be less than what leaves
  ///   the window, because snapshots and holds keep their objects.
  package func budget(freeing shortage: UInt64, freed: (_ budget: UInt64) -> UInt64) -> UInt64 {
    guard freed(.max) < shortage else { return .max }
    var (enough, tooLarge): (UInt64, UInt64) = (0, bytes(of: names))
    // Each step plans a whole collection, so the search ends at a thousandth of the backup's size.
    for _ in 0..<10 {
      let middle: UInt64 = (enough + tooLarge) / 2
      if freed(middle) >= shortage { enough = middle } else { tooLarge = middle }
    }
    return enough
  }
}
