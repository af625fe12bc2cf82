import BorealisCore
import BorealisWire

/// Rebuilds a damaged part of a base backup from its intact pages and the unchanged pages of the volume.
///
/// A page counts as unchanged only by its LSN. Its checksum in the part's index is no proof, because all versions of a
/// page that ends with its own CRC32C have the same checksum.
package struct PartRepair: Sendable {
  /// Returns the volume's current version of a page with the LSN of its last change, or nil if the page is absent.
  package typealias Read<Failure: Error> = (PageID) throws(Failure) -> (bytes: [UInt8], lsn: LSN)?

  /// The LSN at which the newest base backup that contains the part began.
  ///
  /// A part is reused only while none of its pages changes. A page that has not changed after this LSN therefore has
  /// exactly the version that the part had, even if the log since an older base backup has expired.
  package let begin: LSN
  package let pages: ClosedRange<PageID>
  /// The size in bytes that the part lists record, and that the rebuilt part must have.
  package let size: Int
  private let plantedBug: DamageBug?

  /// Returns nil unless a base backup of one of the volume's archiver `runs` contains the part.
  ///
  /// The LSNs of another run may belong to a copy of the cluster, and then prove nothing about this volume's pages.
  package init?(_ name: String, in map: ArchiveMap, runs: [UInt32], plantedBug: DamageBug? = nil) {
    let uses = map.allBases.compactMap { base -> (base: ArchiveBase, list: BaseList, number: Int)? in
      guard let list = map.lists[base.name] else { return nil }
      return list.parts.indices.first { list.name(ofPart: $0, of: base) == name }.map { (base, list, $0) }
    }
    guard let (_, list, number) = uses.first, let newest = uses.last(where: { runs.contains($0.base.run) }) else {
      return nil
    }
    (begin, self.plantedBug) = (newest.base.begin, plantedBug)
    (pages, size) = (list.first(ofPart: number)...list.parts[number].last, list.parts[number].size)
  }

  /// Replaces the damaged pages of a part; returns nil if one of them has changed, or if the part's index is damaged.
  package func patched<Failure>(_ object: [UInt8], _ read: Read<Failure>) throws(Failure) -> [UInt8]? {
    guard let foot = try? LayerFooter(tail: object, objectSize: size), object.count == size,
      let index = try? foot.index(Array(object[foot.indexRange]))
    else { return nil }
    var writer = LayerWriter(pageSize: foot.pageSize, capacity: size, compresses: foot.isCompressed)
    var contents: (start: Int, bytes: [UInt8]?) = foot.isCompressed ? (-1, nil) : (0, object)
    for entry in (0..<index.count).map({ index[$0] }) {
      if let frame = index.frame(at: entry.range.lowerBound), frame.contents.lowerBound != contents.start {
        contents = (frame.contents.lowerBound, try? frame.decompress(object[frame.stored]))
      }
      let stored = contents.bytes?.dropFirst(entry.range.lowerBound - contents.start).prefix(entry.range.count)
      if let stored, (try? entry.changes(in: stored)) != nil {
        writer.add(entry.page, changes: stored)
      } else {
        guard let page = try read(entry.page), isUnchanged(page.lsn) else { return nil }
        writer.add(entry.page, image: page.bytes)
      }
    }
    let rebuilt = writer.finish(commits: [])
    // The footer has the checksum of the index, which has the checksums of all pages.
    return rebuilt.suffix(LayerFooter.size) == object.suffix(LayerFooter.size) ? rebuilt : nil
  }

  /// Encodes the whole part from the volume, or returns nil if a page has changed.
  ///
  /// An absent page has no LSN, so the caller must check in the log that no page of the range has been discarded.
  package func rewritten<Failure>(pageSize: Int, spans: (PageID) throws(Failure) -> PageSpan?, _ read: Read<Failure>)
    throws(Failure) -> [UInt8]?
  {
    var (images, next): ([(page: PageID, bytes: [UInt8])], PageID) = ([], pages.lowerBound)
    while let span = try spans(next), span.first <= pages.upperBound {
      for page in span.pages where page <= pages.upperBound {
        guard let current = try read(page) else { continue }
        guard isUnchanged(current.lsn) else { return nil }
        images.append((page, Array(current.bytes.withoutTrailingZeros)))
      }
      next = span.end
    }
    for compresses in [false, true] {
      var writer = LayerWriter(pageSize: pageSize, capacity: size, compresses: compresses)
      for image in images { writer.add(image.page, image: image.bytes) }
      let bytes = writer.finish(commits: [])
      if bytes.count == size { return bytes }
    }
    return nil
  }
  private func isUnchanged(_ lsn: LSN) -> Bool { lsn <= begin || plantedBug == .repairsWithChangedPages }
}

extension LayerWriter {
  /// Adds a page of a base backup.
  ///
  /// `lsn` is that of the page's last change if it came after the beginning of the base backup, and otherwise zero.
  package mutating func add(_ page: PageID, image: [UInt8], lsn: LSN = .zero) {
    image.withoutTrailingZeros.withUnsafeBytes { add(page, lsn: lsn, kind: .image, payload: $0) }
  }
}

extension [UInt8] {
  fileprivate var withoutTrailingZeros: ArraySlice<UInt8> { self[..<(lastIndex { $0 != 0 }.map { $0 + 1 } ?? 0)] }
}
