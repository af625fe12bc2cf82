import BorealisFileSystem
import BorealisSystem
import CBorealisFUSE
import Synchronization

// Directory listings, which resume from an offset and keep no state between requests.
//
// The offset of an entry is its *cookie*. On the volume, that is a hash of the name, so several entries can share one.
extension FUSEMount {
  /// Offsets of "." and ".."; cookies of entries begin at 16.
  private static let selfOffset: UInt64 = 1
  private static let parentOffset: UInt64 = 2

  func openDirectory(_ information: fuse_file_info) -> Answer {
    // The reply ENOSYS tells the kernel to open directories without sending a request from now on. The kernel then also
    // caches each listing until the directory is changed through this mount.
    directoriesNeedNoOpen.load(ordering: .relaxed) ? .error(ENOSYS) : .opened(information)
  }

  /// Fills `buffer` with entries after `offset`.
  func list(
    _ directory: InodeNumber, after offset: UInt64, into buffer: UnsafeMutableRawBufferPointer,
    _ request: FUSERequest, withAttributes: Bool
  ) throws(FileSystemError) -> Answer {
    var page = DirectoryPage(buffer, request, caching, withAttributes: withAttributes)
    do throws(FileSystemError) {
      if offset < FUSEMount.parentOffset {
        let own = try files.attributes(of: directory)
        if offset < FUSEMount.selfOffset {
          _ = page.add(FileName(bytes: [46]), directory, .directory, nil, next: FUSEMount.selfOffset)
        }
        _ = page.add(FileName(bytes: [46, 46]), own.parent, .directory, nil, next: FUSEMount.parentOffset)
      }
      var cookie = max(offset, FUSEMount.parentOffset)
      while true {
        let limit = page.entriesLikely
        var entries = try files.list(directory, after: cookie, limit: limit)
        if let localFiles { entries = localFiles.merge(entries, of: directory, after: cookie, limit: limit) }
        // The kernel sends no lookup for an entry that comes with attributes, so record its name as `lookup` would.
        // Some mount options select files by path, and need these names because later requests identify a file only by
        // its inode.
        if withAttributes {
          for entry in entries { found(entry.name, in: directory, entry.inode, entry.type) }
        }
        guard let last = entries.last, try add(entries, to: &page) else { break }
        cookie = last.cookie
      }
    } catch {
      // A directory that was removed while a process had it open has no entries.
      guard error.code == .notFound, removed.attributes(directory) != nil else { throw error }
    }
    return .bytes(page.filled)
  }
  private func listed(_ inode: InodeNumber) -> FileAttributes? {
    // After an error, the entry is listed without attributes, and a later lookup reports any error that persists.
    guard let own = localFiles?.file(inode.value) else { return try? files.attributes(of: inode) }
    own.markReferenced()
    return own.attributes
  }
  /// Adds as many entries as fit, and returns whether all did.
  private func add(_ entries: [DirectoryEntry], to page: inout DirectoryPage) throws(FileSystemError) -> Bool {
    for (index, entry) in entries.enumerated() {
      // A listing that stops between names with the same cookie resumes at the first of them, so that none is skipped,
      // although some are then listed twice.
      let isShared = index + 1 < entries.count && entries[index + 1].cookie == entry.cookie
      let attributes = page.withAttributes ? listed(entry.inode) : nil
      guard page.add(entry.name, entry.inode, entry.type, attributes, next: entry.cookie - (isShared ? 1 : 0)) else {
        return false
      }
    }
    return true
  }
}

/// Builds the reply to a directory listing in a fixed buffer.
private struct DirectoryPage {
  /// The approximate size of an entry, used to estimate how many to fetch.
  private static let entryBytes = 48
  private static let entryBytesWithAttributes = 176

  let withAttributes: Bool
  private let buffer: UnsafeMutableRawBufferPointer
  private let request: FUSERequest
  private let caching: KernelCaching
  private var count = 0

  init(
    _ buffer: UnsafeMutableRawBufferPointer, _ request: FUSERequest, _ caching: KernelCaching, withAttributes: Bool
  ) {
    self.buffer = buffer
    self.request = request
    self.caching = caching
    self.withAttributes = withAttributes
  }
  var filled: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: buffer[..<count]) }
  /// The estimated number of entries that still fit, plus one.
  var entriesLikely: Int {
    (buffer.count - count) / (withAttributes ? DirectoryPage.entryBytesWithAttributes : DirectoryPage.entryBytes) + 1
  }
  /// Adds an entry, or returns false if it does not fit.
  mutating func add(
    _ name: FileName, _ inode: InodeNumber, _ type: FileType, _ attributes: FileAttributes?, next: UInt64
  ) -> Bool {
    let rest = UnsafeMutableRawBufferPointer(rebasing: buffer[count...])
    let needed = (name.bytes + [0]).withUnsafeBytes { raw -> Int in
      let text = raw.assumingMemoryBound(to: CChar.self)
      guard let text = text.baseAddress else { return .max }
      return withAttributes
        ? request.add(text, inode, type, attributes, caching, next: next, to: rest)
        : request.add(text, inode, type, next: next, to: rest)
    }
    guard needed <= rest.count else { return false }
    count += needed
    return true
  }
}
