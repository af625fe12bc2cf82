import BorealisCore
import BorealisVolume

// Clients that read or overwrite an object sequentially, which makes writers and readers prefetch pages. The prefetched
// pages are checked like all others, when a client reads them or when the writer logs a delta against them.
extension Simulation {
  /// Starts a scan of a random object on a reader or on one of the `open` writers.
  func beginScan(_ open: [SimulatedWriter]) {
    let first: Int = clientChance.index(options.objects) * options.pagesPerObject
    let pages: Range<Int> = first..<(first + options.pagesPerObject)
    if !readers.isEmpty, clientChance.chance(1, in: 2) {
      return scan(pages, on: readers[clientChance.index(readers.count)])
    }
    let overwrites: Bool = database == nil && clientChance.chance(1, in: 6)
    scan(pages, on: open[clientChance.index(open.count)], overwrites: overwrites)
  }

  private func scan(_ pages: Range<Int>, on writer: SimulatedWriter, overwrites: Bool) {
    guard let page = pages.first, phase == .safety, writer.isOpen, now >= writer.stoppedUntil else { return }
    if overwrites {
      // The page changes little, as it does when PostgreSQL sets hint bits.
      var bytes: [UInt8] = oracle.version(page, writer.view).bytes
      bytes[clientChance.index(bytes.count)] &+= 1
      _ = commit([Oracle.Write(page: page, offset: 0, bytes: bytes)], on: writer)
    } else {
      beginRead(writer, page, at: nil)
    }
    if writer.writer?.machine.takeReadAheadWish() == true {
      after(scanPause()) { simulation in
        simulation.stepWriter(writer) { machine, effects, now in
          while machine.readAhead(now: now, into: &effects) {}
        }
      }
    }
    after(scanPause()) { $0.scan(pages.dropFirst(), on: writer, overwrites: overwrites) }
  }

  private func scan(_ pages: Range<Int>, on reader: SimulatedReader) {
    guard let page = pages.first, phase == .safety, !reader.isDead, reader.process.machine.isAttached else { return }
    beginRead(reader, page, at: nil)
    if reader.process.machine.takeReadAheadWish() {
      after(scanPause()) { simulation in
        guard !reader.isDead else { return }
        simulation.stepReader(reader) { machine, effects, now in
          while machine.readAhead(now: now, into: &effects) {}
        }
      }
    }
    after(scanPause()) { $0.scan(pages.dropFirst(), on: reader) }
  }

  /// Sometimes returns the pages that a file system announces before it reads the first, in runs with local caches.
  func announcedPages(from page: Int) -> Range<PageID>? {
    guard options.localChunkPages > 0, options.plantedBug == nil, localChance.chance(1, in: 3) else { return nil }
    let first: PageID = oracle.page(page)
    return first..<PageID(object: first.object, index: first.index + localChance.within(2...4))
  }

  /// Returns a time that is sometimes shorter and sometimes longer than a read from a node.
  private func scanPause() -> UInt64 { clientChance.within(10_000...3_000_000) }
}
