import BorealisCore
import BorealisFileSystem
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost
import Synchronization

/// The source of an instance's pages: the writer, a reader, or a set of pages that never changes.
enum PageOrigin: Sendable {
  case writer(Volume)
  case reader(VolumeReaderHost)
  case still(any PageSpace)

  var space: any PageSpace {
    switch self {
    case .writer(let volume): volume
    case .reader(let reader): reader
    case .still(let space): space
    }
  }
  /// Whether the source has stopped, so that its cache is no longer updated.
  var hasEnded: Bool {
    switch self {
    case .writer(let volume): volume.hasEnded
    case .reader(let reader): reader.hasEnded
    case .still: false
    }
  }
  /// The LSN that a new snapshot would have.
  var current: LSN {
    switch self {
    case .writer(let volume): volume.vdl
    case .reader(let reader): reader.appliedVDL
    case .still: .max
    }
  }
}

/// A consistent state of the volume for SQLite transactions, which holds a read point open while this object exists.
///
/// A read first tries the latest version of a page, which is usually cached. If the page's LSN does not prove that this
/// version was already current at the requested LSN, the read fetches the right version from storage.
final class Snapshot: Sendable {
  /// How long a read waits for a reader to reconnect to the writer's stream.
  private static let reattachMilliseconds: UInt64 = 5000

  /// The read point.
  let lsn: LSN
  private let origin: PageOrigin
  /// The cached file layouts by path, for read-only instances.
  private let files = Mutex<[String: FileLayout]>([:])

  init(_ origin: PageOrigin) {
    self.origin = origin
    lsn =
      switch origin {
      case .writer(let volume): volume.openReadPoint()
      case .reader(let reader): reader.openReadPoint()
      case .still: .max
      }
  }
  deinit {
    switch origin {
    case .writer(let volume): volume.closeReadPoint(lsn)
    case .reader(let reader): reader.closeReadPoint(lsn)
    case .still: break
    }
  }

  /// Reads a page at `readLSN`, which must be at least `lsn`.
  ///
  /// With nil it reads the latest version, which requires the database's write lock, so that no other connection
  /// commits between two reads.
  func read(_ page: PageID, at readLSN: LSN?, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) {
    let last =
      if let readLSN, case .writer(let volume) = origin, readLSN == lsn {
        // This returns the version at `readLSN` or the latest one. Insisting on the latest version could block: after a
        // large write it may not be cached, and storage serves it only once it is durable.
        try volume.read(page, atOrAfter: readLSN, into: buffer)
      } else {
        try origin.space.read(page, into: buffer)
      }
    // `last` is the LSN of the version that was read. It is zero for an absent page, which may have been discarded
    // after `readLSN`.
    guard let readLSN, last > readLSN || last == .zero else { return }
    switch origin {
    case .writer(let volume):
      // An LSN above the snapshot's comes from this connection's own write transaction. Storage serves only durable
      // versions, so wait until that LSN is durable.
      if readLSN > lsn, readLSN > volume.vdl { try volume.waitUntilDurable(readLSN) }
      _ = try volume.read(page, at: readLSN, into: buffer)
    case .reader(let reader): try read(page, from: reader, into: buffer)
    case .still: break
    }
  }
  private func read(
    _ page: PageID, from reader: VolumeReaderHost, into buffer: UnsafeMutableRawBufferPointer
  ) throws(VolumeError) {
    let deadline = SystemClock.now.advanced(byMilliseconds: Snapshot.reattachMilliseconds)
    while true {
      do throws(VolumeError) {
        _ = try reader.read(page, at: lsn, into: buffer)
        return
      } catch {
        // `.unavailable` occurs while the reader reattaches to the writer. The read point stays open meanwhile, so the
        // read is retried after a short wait.
        guard error.code == .unavailable, SystemClock.now < deadline else { throw error }
        _ = reader.waitUntilApplied(.max, timeoutMilliseconds: 5)
      }
    }
  }

  /// Returns the layout of the file at `path` in this snapshot, or nil if there is none.
  func file(at path: String) throws(FileSystemError) -> FileLayout? {
    if let known = files.withLock({ $0[path] }) { return known }
    let found: FileLayout
    do throws(FileSystemError) {
      let attributes = try fileSystem().attributes(at: path)
      guard attributes.type == .file else {
        throw FileSystemError(.isDirectory, operation: "open", path: path)
      }
      found = attributes.layout
    } catch {
      guard error.code == .notFound || error.code == .notDirectory else { throw error }
      return nil
    }
    files.withLock { $0[path] = found }
    return found
  }
  /// Returns the layout of a file that exists in this snapshot.
  func file(_ inode: InodeNumber) throws(FileSystemError) -> FileLayout {
    let attributes = try fileSystem().attributes(of: inode)
    return attributes.layout
  }
  private func fileSystem() throws(FileSystemError) -> VolumeFileSystem {
    try VolumeFileSystem.readOnly(on: SnapshotSpace(self, origin.space.pageSize))
  }
}

/// Adapts a snapshot to `PageSpace`, so that the volume's file system can look up files in it.
private final class SnapshotSpace: PageSpace {
  let pageSize: Int
  private let snapshot: Snapshot
  init(_ snapshot: Snapshot, _ pageSize: Int) {
    self.snapshot = snapshot
    self.pageSize = pageSize
  }
  func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
    try snapshot.read(page, at: snapshot.lsn, into: buffer)
    return snapshot.lsn
  }
  func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? { nil }
}

/// Tracks the snapshots of the writer's connections.
///
/// Each commit records a new *layout*, which locates the database file's pages on the volume. An old layout is kept
/// while a snapshot can still see it.
final class SnapshotRegistry: Sendable {
  private struct State {
    var held: [(lsn: LSN, count: Int)] = []
  }
  private let state = Mutex(State())

  /// Creates and registers a snapshot atomically.
  func open(_ origin: PageOrigin) -> Snapshot {
    state.withLock { state in
      let snapshot = Snapshot(origin)
      if let i = state.held.lastIndex(where: { $0.lsn == snapshot.lsn }) {
        state.held[i].count += 1
      } else {
        state.held.append((snapshot.lsn, 1))
      }
      return snapshot
    }
  }
  func close(_ snapshot: Snapshot) {
    state.withLock { state in
      guard let i = state.held.lastIndex(where: { $0.lsn == snapshot.lsn }) else { return }
      state.held[i].count -= 1
      if state.held[i].count == 0 { state.held.remove(at: i) }
    }
  }
  /// The lowest LSN of the registered snapshots, or nil if there are none.
  var lowest: LSN? { state.withLock { state in state.held.map(\.lsn).min() } }
}
