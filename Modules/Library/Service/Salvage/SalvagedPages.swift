import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisGlobal

/// The database's pages in a salvaged state, including those that the volume still inherits from a backup.
///
/// The pages with the volume's own bookkeeping are left out, so a volume with these pages belongs to no backup and to
/// no global database. All calls block.
final class SalvagedPages {
  private let state: SalvagedState
  private var inherited: (inheritance: Inheritance, volume: PastVolume)?
  /// The pages of the ownership bitmaps that have been read.
  private var maps: [PageID: [UInt8]] = [:]
  /// An upper bound on the number of pages.
  private(set) var count: Int

  init(_ state: SalvagedState, of source: SalvageSource, movedTo sources: [BackupDestination]) throws {
    (self.state, count) = (state, state.pageCount)
    guard try RegionState.load(reservedPage)?.isWhole != false else {
      throw ControlError(
        "the disks belong to a secondary Region that had applied only a part of its primary's changes, so they have "
          + "no consistent state; use another Region, or restore a backup with `borealis restore`")
    }
    guard let inheritance = try Inheritance(header: reservedPage(Inheritance.headerPage)) else { return }
    do {
      inherited = (inheritance, try source.open(inheritance, movedTo: sources))
      try forEachInheritedSpan { count += $0.count }
    } catch { throw Self.unreadableSource(error) }
  }

  private static func unreadableSource(_ error: any Error) -> ControlError {
    ControlError(
      "the volume inherits pages from a backup that cannot be read (\(error)); if that backup has moved, specify it "
        + "with --backup-source")
  }

  /// Calls `body` with each page that exists, and with the number of pages that have been examined.
  func forEach(_ body: (PageID, [UInt8], _ done: Int) throws -> Void) throws {
    var done: Int = 0
    for group in state.groupIDs {
      for page in state.pages(of: group) where page.object.isShared {
        guard let bytes = try state.page(page) else { continue }
        done += 1
        // After a backtrack, the nodes still have the pages that it replaces.
        if try isOwn(page) || inherited?.volume.isOnNodes(page) == true { try body(page, bytes, done) }
      }
    }
    try forEachInheritedSpan { span in
      done += span.count
      for page in span.pages where try !isOwn(page) {
        let bytes: [UInt8]?
        do { bytes = try inherited?.volume.read(page) } catch { throw Self.unreadableSource(error) }
        if let bytes { try body(page, bytes, done) }
      }
    }
  }

  private func forEachInheritedSpan(_ body: (PageSpan) throws -> Void) throws {
    guard let volume = inherited?.volume else { return }
    var next: PageID = PageID(object: ObjectID(1), index: 0)
    while let span = try volume.changed.map({ $0.span(from: next) }) ?? volume.span(from: next),
      span.first.object.isShared
    {
      try body(span)
      next = span.end
    }
  }

  private func isOwn(_ page: PageID) throws(VolumeError) -> Bool {
    guard let inheritance = inherited?.inheritance else { return true }
    let scratch: UnsafeMutableRawBufferPointer = .allocate(byteCount: state.pageSize, alignment: 16)
    defer { scratch.deallocate() }
    return try inheritance.isOwn(page, scratch: scratch) { map, buffer throws(VolumeError) in
      if maps[map] == nil { maps[map] = try reservedPage(map) }
      buffer.copyBytes(from: maps[map] ?? [])
      return .zero
    }
  }

  private func reservedPage(_ page: PageID) throws(VolumeError) -> [UInt8] {
    do { return try state.page(page) ?? [UInt8](repeating: 0, count: state.pageSize) } catch {
      throw VolumeError(
        .damaged, operation: "salvage", detail: "\(error)",
        advice: "add the directories of further storage nodes, or restore a backup with `borealis restore`")
    }
  }
}
