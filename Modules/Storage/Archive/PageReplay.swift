import BorealisCore
import BorealisWire

/// Finds the copy deltas of one page that do not apply, in the log that follows a base backup.
///
/// Unlike a restore, it does not begin at the page's last image, because the commits before that image are restorable
/// too. It skips the changes on which no copy delta depends.
package struct PageReplay: Sendable {
  /// The runs of changes that end with a copy delta; all but the first begin with an image or a discard.
  private let runs: [ArraySlice<PageChange>]

  /// - Parameter logged: The changes of the page, the oldest first.
  package init(_ logged: [PageChange], after base: ArchiveBase) {
    let changes: [PageChange] = logged.filter { $0.lsn > base.begin }
    // No restore from this base backup needs the versions before its end.
    var rest = changes[(changes.lastIndex { $0.kind != .delta && $0.lsn <= base.end } ?? 0)...]
    var runs: [ArraySlice<PageChange>] = []
    while !rest.isEmpty {
      let run = rest[..<(rest.dropFirst().firstIndex { $0.kind != .delta } ?? rest.endIndex)]
      if let last = run.lastIndex(where: \.isCopyDelta) { runs.append(run[...last]) }
      rest = rest[run.endIndex...]
    }
    self.runs = runs
  }

  /// Whether a copy delta depends on the page's image in the base backup.
  package var needsImage: Bool { runs.first?.first?.kind == .delta }

  /// Returns the first change of each run that does not apply, and whether that run begins with `image`.
  ///
  /// - Parameter image: The page in the base backup, or nil if it is absent there.
  package func failures(from image: PageChange?, pageSize: Int) -> [(lsn: LSN, followsImage: Bool)] {
    runs.compactMap { run in
      let followsImage: Bool = run.first?.kind == .delta
      var changes: [PageChange] = Array(run)
      if followsImage, let image { changes = [image] + run.filter { $0.lsn > image.lsn } }
      return PageChange.firstFailure(of: changes, pageSize: pageSize).map { ($0, followsImage) }
    }
  }
}

extension PageChange {
  fileprivate var isCopyDelta: Bool { payload.withUnsafeBytes { CopyDelta.isOne(kind: kind, payload: $0) } }

  /// Applies `changes`, the oldest first, to a page of zeros, and returns the LSN of the first that does not apply.
  package static func firstFailure(of changes: [PageChange], pageSize: Int) -> LSN? {
    var page = [UInt8](repeating: 0, count: pageSize)
    return page.withUnsafeMutableBytes { page in
      changes.first { change in
        change.payload.withUnsafeBytes { (try? RecordPayload.apply(kind: change.kind, payload: $0, to: page)) == nil }
      }?.lsn
    }
  }
}
