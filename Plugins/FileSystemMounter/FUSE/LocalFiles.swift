import BorealisFileSystem
import BorealisSystem

/// The namespace of a mount's local files (`ScratchFiles`), which are not stored on the volume.
///
/// Their directories are on the volume, and this type holds only the additional entries, by directory inode. Local
/// files therefore move with a renamed directory, and make it nonempty.
///
/// A *cookie* is an entry's position in a directory listing, from which the listing can resume.
final class LocalFiles: Sendable {
  /// The local entries of one directory.
  private struct Directory: Sendable {
    struct Entry: Sendable {
      let file: LocalFile
      let cookie: UInt64
    }
    var entries: [FileName: Entry] = [:]
    /// The names in cookie order, from which removed entries are purged lazily.
    var order: [(cookie: UInt64, name: FileName)] = []

    mutating func add(_ name: FileName, _ file: LocalFile, _ cookie: UInt64) {
      entries[name] = Entry(file: file, cookie: cookie)
      order.append((cookie, name))
    }
    mutating func remove(_ name: FileName) -> LocalFile? {
      guard let entry = entries.removeValue(forKey: name) else { return nil }
      if order.count > 2 * entries.count + 16 { order.removeAll { entries[$0.name]?.cookie != $0.cookie } }
      return entry.file
    }
    /// Returns the first index in `order` with a greater cookie.
    func index(after cookie: UInt64) -> Int {
      var (low, high) = (0, order.count)
      while low < high {
        let middle = (low + high) / 2
        if order[middle].cookie <= cookie { low = middle + 1 } else { high = middle }
      }
      return low
    }
  }
  private struct State: Sendable {
    var places: DirectoryMatcher
    var directories: [InodeNumber: Directory] = [:]
    var files: [InodeNumber: LocalFile] = [:]
    /// The next inode number or cookie.
    var next = LocalFiles.first
    mutating func newNumber() -> UInt64 {
      next += 1
      return next - 1
    }
    mutating func add(_ name: FileName, _ file: LocalFile, to directory: InodeNumber) {
      let cookie = newNumber()
      directories[directory, default: Directory()].add(name, file, cookie)
    }
    mutating func remove(_ name: FileName, from directory: InodeNumber) -> LocalFile? {
      guard let file = directories[directory]?.remove(name) else { return nil }
      if directories[directory]?.entries.isEmpty == true { directories[directory] = nil }
      return file
    }
  }
  /// The first inode number and cookie of local files, which is above all inode numbers of the volume.
  private static let first: UInt64 = 1 << 62
  private let space: ScratchSpace
  private let places: [ScratchFiles.Place]
  private let state: Guarded<State>

  init(_ options: ScratchFiles) throws(MountError) {
    space = try ScratchSpace(options)
    places = options.places
    state = Guarded(State(places: DirectoryMatcher(options.places.map(\.directory))))
  }
  /// Returns whether an inode or handle number is local.
  ///
  /// A local file's handle equals its inode number.
  static func owns(_ number: UInt64) -> Bool { number >= first }

  // MARK: Directories

  /// Records the name and parent of the directory `inode` after a lookup, creation or rename.
  ///
  /// FUSE requests contain no paths, so these names are needed to match directories against `ScratchFiles`.
  func found(_ name: FileName, in directory: InodeNumber, _ inode: InodeNumber) {
    state.withLock { $0.places.found(name, in: directory, inode) }
  }
  func removed(_ directory: InodeNumber) { state.withLock { $0.places.removed(directory) } }
  /// Returns whether a pattern of `ScratchFiles` selects this name, so that a new file with it is local.
  func isIncluded(_ name: FileName, in directory: InodeNumber) -> Bool {
    state.withLock { $0.places.patterns(of: directory) }.contains { places[$0].isIncluded(name) }
  }
  func isEmpty(_ directory: InodeNumber) -> Bool { state.withLock { $0.directories[directory] == nil } }
  /// Returns whether all local files would still be in directories that `ScratchFiles` selects after these renames.
  ///
  /// The caller refuses the renames otherwise, because programs expect the files in all other directories to survive a
  /// restart, which local files do not.
  func stay(after moves: [(name: FileName, directory: InodeNumber, inode: InodeNumber)]) -> Bool {
    state.withLock { state in
      guard !moves.isEmpty, !state.directories.isEmpty else { return true }
      var places = state.places
      for move in moves { places.found(move.name, in: move.directory, move.inode) }
      return state.directories.keys.allSatisfy { !places.patterns(of: $0).isEmpty }
    }
  }

  /// Merges up to `limit` local entries after `cookie` into the volume's entries, in cookie order.
  ///
  /// `stored` has the volume's next entries after `cookie`. Unless it is empty, local entries beyond its last entry are
  /// left for a later call, because the volume may have further entries that precede them.
  func merge(
    _ stored: [DirectoryEntry], of directory: InodeNumber, after cookie: UInt64, limit: Int
  ) -> [DirectoryEntry] {
    let own = state.withLock { state -> [DirectoryEntry] in
      guard let here = state.directories[directory] else { return [] }
      var found: [DirectoryEntry] = []
      for (cookie, name) in here.order[here.index(after: cookie)...] {
        if found.count >= limit || cookie > stored.last?.cookie ?? .max { break }
        guard let entry = here.entries[name], entry.cookie == cookie else { continue }
        found.append(DirectoryEntry(name: name, inode: entry.file.inode, type: .file, cookie: cookie))
      }
      return found
    }
    guard let last = own.last?.cookie else { return stored }
    // If `limit` cut off the local entries, omit the volume's entries after the last one returned. The next call would
    // otherwise resume beyond local entries that were never listed.
    let preceding = own.count < limit ? stored : stored.filter { $0.cookie <= last }
    return (preceding + own).sorted { $0.cookie < $1.cookie }
  }

  // MARK: Files

  func file(_ number: UInt64) -> LocalFile? {
    Self.owns(number) ? state.withLock { $0.files[InodeNumber(number)] } : nil
  }
  func find(_ name: FileName, in directory: InodeNumber) -> LocalFile? {
    state.withLock { $0.directories[directory]?.entries[name]?.file }
  }
  func make(_ name: FileName, in directory: InodeNumber, _ owner: FileOwner) -> LocalFile {
    let now = Int64(clamping: SystemClock.wallClock)
    return state.withLock { state in
      let inode = InodeNumber(state.newNumber())
      let file = LocalFile(FileAttributes(inode, owner, at: now), on: space)
      state.files[file.inode] = file
      state.add(name, file, to: directory)
      return file
    }
  }
  /// Adds a hard link under a name that must be unused.
  func link(_ file: LocalFile, as name: FileName, in directory: InodeNumber) {
    state.withLock { $0.add(name, file, to: directory) }
    file.change { $0.links += 1 }
  }
  /// Removes a name, or returns false if no local file has it.
  @discardableResult
  func unlink(_ name: FileName, in directory: InodeNumber) -> Bool {
    let file = state.withLock { $0.remove(name, from: directory) }
    guard let file else { return false }
    // The file stays in `files`, because it can still be opened until the kernel forgets its inode.
    file.change { $0.links -= 1 }
    return true
  }
  /// Moves a local entry, and either unlinks the target or exchanges it with the source.
  func rename(
    _ name: FileName, in directory: InodeNumber, to newName: FileName, in newDirectory: InodeNumber, exchanges: Bool
  ) {
    let (moved, replaced) = state.withLock { state in
      let (moved, replaced) = (state.remove(name, from: directory), state.remove(newName, from: newDirectory))
      if let moved { state.add(newName, moved, to: newDirectory) }
      if exchanges, let replaced { state.add(name, replaced, to: directory) }
      return (moved, replaced)
    }
    // The empty change updates the file's ctime.
    moved?.change { _ in }
    replaced?.change { if !exchanges { $0.links -= 1 } }
  }
  func close(_ file: LocalFile) { if file.closed() { remove(file) } }
  /// Handles FUSE's FORGET request, with which the kernel drops its references to an inode.
  func forget(_ inode: InodeNumber) {
    if let file = file(inode.value), file.forgotten() { remove(file) }
  }
  private func remove(_ file: LocalFile) { _ = state.withLock { $0.files.removeValue(forKey: file.inode) } }
  /// Frees the space of all files when the mount ends, even if the mount object is still retained.
  func removeAll() {
    // Release the files outside the lock, because their deinitializers make system calls to free their disk space.
    _ = state.withLock { state in
      defer { (state.files, state.directories) = ([:], [:]) }
      return (state.files, state.directories)
    }
  }
}
