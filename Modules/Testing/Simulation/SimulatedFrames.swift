import BorealisCore
import BorealisVolume

/// The shared memory that holds a writer's cache, and that the next writer can take over with the cache.
final class SimulatedFrameMemory: FrameMemory, @unchecked Sendable {
  // `@unchecked Sendable` is safe because a simulation runs on one thread.
  let bytes: UnsafeMutableRawBufferPointer

  init(count: Int) {
    bytes = .allocate(byteCount: count, alignment: 16)
    release(from: 0)
  }
  deinit { bytes.deallocate() }
  func release(from offset: Int) { bytes[offset...].initializeMemory(as: UInt8.self, repeating: 0) }
}

/// A database server's index of the published frames, which notices when such a frame changes.
final class SimulatedFrameDirectory: FrameDirectory, @unchecked Sendable {
  // `@unchecked Sendable` is safe because a simulation runs on one thread.
  struct Entry {
    let frame: Int
    let page: PageID
    /// The contents with which the frame was published.
    let contents: [UInt8]
    let checksum: UInt32
    /// Whether a fault of memory has changed the frame since then.
    var isFlipped: Bool = false
    /// Whether the server has read the frame since the cache last considered it for eviction.
    var wasRead: Bool = false
  }
  private let memory: SimulatedFrameMemory
  private var entries: [Entry] = []
  private var isClosed: Bool = false
  /// A page whose frame has changed while the server could have been copying it.
  private(set) var tornPage: PageID?

  init(_ memory: SimulatedFrameMemory) { self.memory = memory }

  func noteFlip(in page: PageID) {
    for i in entries.indices where entries[i].page == page { entries[i].isFlipped = true }
  }
  /// Returns the published frames that match their checksums, as the server would read them now.
  func readAll() -> [(page: PageID, contents: [UInt8])] {
    for i in entries.indices {
      check(entries[i])
      entries[i].wasRead = true
    }
    return entries.compactMap { entry in
      let contents: [UInt8] = Array(memory.bytes[(entry.frame * entry.contents.count)...].prefix(entry.contents.count))
      return CRC32C.checksum(contents) == entry.checksum ? (entry.page, contents) : nil
    }
  }
  private func check(_ entry: Entry) {
    let size: Int = entry.contents.count
    if !entry.isFlipped, !memory.bytes[(entry.frame * size)...].starts(with: entry.contents) { tornPage = entry.page }
  }

  func publish(
    _ frame: Int, as page: PageID, checksum: UInt32, if contents: UnsafeRawBufferPointer,
    equal expected: UnsafeRawBufferPointer
  ) {
    guard !isClosed, contents.elementsEqual(expected) else { return }
    withdraw(frame)
    entries.append(Entry(frame: frame, page: page, contents: Array(contents), checksum: checksum))
  }
  func withdraw(_ frame: Int) {
    if let i = entries.firstIndex(where: { $0.frame == frame }) { check(entries.remove(at: i)) }
  }
  func takeReference(_ frame: Int, for purpose: FrameReference) -> Bool {
    guard purpose == .eviction, let i = entries.firstIndex(where: { $0.frame == frame }) else { return false }
    return exchange(&entries[i].wasRead, with: false)
  }
  func close() { (entries, isClosed) = ([], true) }
}
