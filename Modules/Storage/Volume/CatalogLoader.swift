import BorealisCore
import BorealisWire

/// Loads the catalog from storage when a volume is opened or a reader attaches.
///
/// Page 0 of the catalog, its superblock, gives the number of entries and is read first. The pages with the entries are
/// then read in parallel. This type only chooses and decodes the pages; the writer or reader performs the reads.
struct CatalogLoader: Sendable {
  enum Phase: Sendable, Equatable {
    case idle, superblock, entries, done
    /// The superblock was never written.
    case absent
    /// The pages do not decode as a catalog of this volume.
    case failed
  }
  private(set) var phase = Phase.idle
  private(set) var readPoint = LSN.zero
  private(set) var failure: DecodeError?
  private var pageCount = 0
  private var nextPage = 0
  private var loaded = 0

  /// Starts loading the catalog as of `readPoint`.
  ///
  /// The caller must then request page 0 and pass it to `receive`, because `next` returns only the later pages.
  mutating func start(at readPoint: LSN) {
    self = CatalogLoader()
    self.readPoint = readPoint
    phase = .superblock
  }
  mutating func cancel() { phase = .idle }
  /// Sets the phase to `.done` for a new volume, which has no stored catalog yet.
  ///
  /// The writer calls it when it creates the catalog. A reader calls it after a load has ended with `.absent`, and then
  /// receives the catalog in the stream.
  mutating func finish() { phase = .done }

  /// Returns the next page to request, or nil if none is left or `parallelMax` reads are in progress.
  mutating func next(parallelMax: Int) -> PageID? {
    guard phase == .entries, nextPage < pageCount, nextPage - loaded < parallelMax else { return nil }
    nextPage += 1
    return PageID(object: .catalog, index: UInt64(nextPage))
  }
  /// Decodes a page that was read from storage into `catalog`.
  mutating func receive(_ page: PageID, lsn: LSN, image: [UInt8], into catalog: inout VolumeCatalog) {
    do throws(DecodeError) {
      switch phase {
      case .superblock where page.index == 0:
        if lsn == .zero {
          phase = .absent
          return
        }
        let bytes = image + [UInt8](repeating: 0, count: max(0, VolumeCatalog.superblockSize - image.count))
        pageCount = try bytes.withUnsafeBytesTyped { raw throws(DecodeError) in
          try catalog.load(superblock: raw)
        }
        phase = .entries
      case .entries where page.index > 0 && page.index <= UInt64(pageCount):
        var bytes = image
        while bytes.count % VolumeCatalog.entrySize != 0 { bytes.append(0) }
        let first = Int(page.index - 1) * catalog.entriesPerPage
        try bytes.withUnsafeBytesTyped { raw throws(DecodeError) in
          try catalog.apply(entries: raw, from: first, lsn: lsn)
        }
        loaded += 1
      default: return
      }
      if phase == .entries, loaded == pageCount { phase = .done }
    } catch {
      failure = error
      phase = .failed
    }
  }
}
