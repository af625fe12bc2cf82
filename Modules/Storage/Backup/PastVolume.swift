import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

/// A read-only view of a volume at one archived position, including the pages that it inherited from other backups.
///
/// Its synchronous methods block.
package final class PastVolume: InheritedPages {
  private let own: PastPages
  private let ancestor: (inheritance: Inheritance, origin: VolumeOrigin, volume: PastVolume)?
  /// A cache of the bitmap pages that record which pages the volume has changed and no longer inherits.
  private let maps = Guarded(ClockCache<PageID, [UInt8]>(capacity: 256))

  package var pageSize: Int { own.pageSize }
  var history: BackupHistory { own.history }
  /// Whether some of the log is compressed, which shows that the cluster's format level allows compression.
  var isCompressed: Bool { own.isCompressed }
  /// This volume's history, and those from which it inherits pages.
  var histories: [BackupHistory] { [history] + (ancestor?.volume.histories ?? []) }
  /// The pages that a backtrack has to replace on the storage nodes, or nil if it has to replace all of them.
  ///
  /// All pages are replaced if the log since the target is incomplete, or if the volume inherited pages at the target.
  package let changed: LoggedPages?
  /// The remedy for an unreadable page, if it differs from that of a clone.
  private let advice: String?

  /// Opens a position and, recursively, the backups from which the volume inherited pages at that position.
  ///
  /// - Parameter left: The position of the volume before a backtrack to `position`.
  package init(
    _ history: BackupHistory, at position: ArchivePosition, backtrackedFrom left: ArchivePosition? = nil,
    advice: String? = nil, _ places: KnownPlaces
  ) async throws(BackupError) {
    self.advice = advice
    own = try await PastPages(history, at: position)
    guard let (inheritance, origin) = try await own.origin() else {
      ancestor = nil
      changed = if let left { try await history.loggedPages(after: position.lsn, upTo: left) } else { nil }
      return
    }
    changed = nil
    let source =
      if let copy = try await history.copy(of: origin) { copy } else {
        try await places.history(of: origin, own: history.place)
      }
    ancestor = (inheritance, origin, try await PastVolume(source, at: origin.position, places))
  }

  /// Describes the first backup from which this volume needs an object that is missing or known to be damaged.
  package func findDamage() async throws(BackupError) -> String? {
    guard try await history.wholePlan(to: own.position) == nil else { return try await ancestor?.volume.findDamage() }
    return "backup \(history.identifier) in \(history.place.address), which lacks objects or has damaged ones"
  }
  /// Like `findDamage`, but also describes a failure to list a backup.
  func findProblem() async -> String? {
    do { return try await findDamage() } catch { return "a backup that cannot be checked: \(error)" }
  }

  package func read(_ page: PageID) throws(BackupError) -> [UInt8]? {
    guard let ancestor else { return try own.page(page) }
    let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: pageSize, alignment: 16)
    defer { scratch.deallocate() }
    var failure: BackupError?
    // `try?` loses no error: `isOwn` throws only the closure's error, which `failure` keeps as a `BackupError`.
    let isOwn = try? ancestor.inheritance.isOwn(page, scratch: scratch) { map, buffer throws(VolumeError) in
      do throws(BackupError) { buffer.copyBytes(from: try self.map(map)) } catch {
        failure = error
        throw VolumeError(error)
      }
      return .zero
    }
    if let failure { throw failure }
    return isOwn == true ? try own.page(page) : try ancestor.volume.read(page)
  }
  private func map(_ page: PageID) throws(BackupError) -> [UInt8] {
    if let known = maps.withLock({ $0.find(page) }) { return known }
    let bytes = try own.page(page) ?? [UInt8](repeating: 0, count: pageSize)
    maps.withLock { $0.insert(bytes, for: page, isReferenced: true) }
    return bytes
  }
  /// Returns the first span of pages at or after `page` that may contain data.
  ///
  /// The reserved objects are excluded, because they are never inherited. They hold the volume's own record of its
  /// inheritance, and the archiver's state.
  package func span(from page: PageID) throws(BackupError) -> PageSpan? {
    let results = [
      Result { () throws(BackupError) in try own.span(from: page) },
      Result { () throws(BackupError) in try ancestor?.volume.span(from: page) },
    ]
    // No span can precede one that begins at `page`, so a failure to read the other backup then does not matter.
    let spans = results.map { try? $0.get() }
    if !spans.contains(where: { $0?.first == page }) { for result in results { _ = try result.get() } }
    return spans.compactMap(\.self).filter { $0.first.object < Inheritance.firstReserved }.min { $0.first < $1.first }
  }

  package func page(_ page: PageID) throws(VolumeError) -> [UInt8]? {
    do { return try read(page) } catch { throw VolumeError(error, advice: advice) }
  }
  package func isOnNodes(_ page: PageID) -> Bool { changed?.contains(page) == false }
  package func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
    do {
      let first = PageID(object: object, index: index)
      let found = if let changed { changed.span(from: first) } else { try span(from: first) }
      guard let span = found, span.first.object == object, object < Inheritance.firstReserved else { return nil }
      return span.first.index..<span.end.index
    } catch { throw VolumeError(error, advice: advice) }
  }
}

extension PastPages {
  /// Returns the volume's inheritance and its origin at this position, or nil if it inherited no pages.
  func origin() async throws(BackupError) -> (Inheritance, VolumeOrigin)? {
    guard
      let header = try await onThread(throwing: { [self] () throws(BackupError) in try page(Inheritance.headerPage) })
    else { return nil }
    let inheritance: Inheritance?
    do { inheritance = try Inheritance(header: header) } catch { throw BackupError(.damaged, "\(error)") }
    guard let inheritance else { return nil }
    return (
      inheritance,
      try await history.decoding("origin") { () throws(DecodeError) in try VolumeOrigin(decoding: inheritance.origin) }
    )
  }
}

extension KnownPlaces {
  /// Opens the pages that a volume inherits.
  ///
  /// If the source backup cannot be opened, it searches `own`, the volume's own backup destination, because a clone's
  /// backup may contain a copy of its source. If that search fails too, it throws the source's error.
  package func open(_ origin: VolumeOrigin, own: BackupDestination?) async throws(BackupError) -> PastVolume {
    do throws(BackupError) {
      return try await PastVolume(
        history(of: origin, own: own), at: origin.position, backtrackedFrom: origin.left, advice: origin.undoAdvice,
        self)
    } catch {
      guard let own, let histories = try? await BackupHistory.all(in: own) else { throw error }
      for (history, _) in histories {
        if let copy = try? await history.copy(of: origin) {
          return try await PastVolume(copy, at: origin.position, self)
        }
      }
      throw error
    }
  }
}

extension VolumeAccess {
  /// Enables writers and readers to open the volume's inherited pages; they share one `PastVolume` and its caches.
  package mutating func findOrigins(in places: KnownPlaces, own: BackupDestination?) {
    if let own { restorePage = { page, volume in volume.restore(page, from: own) } }
    let last = Guarded<(origin: [UInt8], volume: PastVolume)?>(nil)
    openInherited = { bytes throws(VolumeError) in
      if let known = last.withLock({ $0 }), known.origin == bytes { return known.volume }
      guard let origin = try? VolumeOrigin(decoding: bytes) else {
        let problem =
          "could not decode the address of the source backup; it may have been written by a later version of Borealis"
        throw VolumeError(BackupError(.damaged, problem))
      }
      do throws(BackupError) {
        let volume = try blocking { () async throws(BackupError) in try await places.open(origin, own: own) }
        last.withLock { $0 = (bytes, volume) }
        return volume
      } catch {
        let failure = VolumeError(error, advice: error.code == .damaged ? origin.undoAdvice : nil)
        let history = own.map { BackupHistory(origin.history, in: $0) }
        guard blocking(on: { await history?.replacement(of: origin) }) != nil else { throw failure }
        return UnreadablePages(failure: failure)
      }
    }
  }
}
