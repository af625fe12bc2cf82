import BorealisFileSystem
import BorealisSystem
import Synchronization

/// The files of a mount that stay on this machine (`ScratchFiles`): which they are, and their names.
///
/// Their directories are the volume's. Here stand only the names in these that it does not have; so they follow a
/// directory that gets another name, and one that has some of them is not empty.
final class LocalFiles: Sendable {
  /// What is in one directory.
  private struct Directory: Sendable {
    struct Entry: Sendable {
      let file: LocalFile
      let cookie: UInt64
    }
    var entries: [FileName: Entry] = [:]
    /// In the order of their cookies; those that are gone are taken out now and then.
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
    /// The first place in `order` behind a cookie.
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
    var places: NamedPlaces
    var directories: [InodeNumber: Directory] = [:]
    var files: [InodeNumber: LocalFile] = [:]
    /// Numbers of inodes, and cookies.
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
  /// The volume gives out no numbers from here on.
  private static let first: UInt64 = 1 << 62
  private let space: ScratchSpace
  private let places: [ScratchFiles.Place]
  private let state: Mutex<State>

  init(_ options: ScratchFiles) throws(MountError) {
    space = try ScratchSpace(options)
    places = options.places
    state = Mutex(State(places: NamedPlaces(options.places.map(\.directory))))
  }
  /// Whether an inode or an open file is one of these: they are opened under their own number.
  static func owns(_ number: UInt64) -> Bool { number >= first }

  // MARK: Directories

  /// A directory has been found, made or moved there.
  func found(_ name: FileName, in directory: InodeNumber, _ inode: InodeNumber) {
    state.withLock { $0.places.found(name, in: directory, inode) }
  }
  func removed(_ directory: InodeNumber) { state.withLock { $0.places.removed(directory) } }
  /// Whether a file with that name in a directory is to stay here.
  func isIncluded(_ name: FileName, in directory: InodeNumber) -> Bool {
    state.withLock { $0.places.patterns(of: directory) }.contains { places[$0].isIncluded(name) }
  }
  func isEmpty(_ directory: InodeNumber) -> Bool { state.withLock { $0.directories[directory] == nil } }
  /// Whether all files here would still be where such files are to be, if directories were moved to these names.
  ///
  /// Elsewhere people expect to find them again after a restart.
  func stay(after moves: [(name: FileName, directory: InodeNumber, inode: InodeNumber)]) -> Bool {
    state.withLock { state in
      guard !moves.isEmpty, !state.directories.isEmpty else { return true }
      var places = state.places
      for move in moves { places.found(move.name, in: move.directory, move.inode) }
      return state.directories.keys.allSatisfy { !places.patterns(of: $0).isEmpty }
    }
  }

  /// Puts the entries here between those of the volume, `theirs`, that come after a cookie; about `limit`.
  func merge(
    _ theirs: [DirectoryEntry], of directory: InodeNumber, after cookie: UInt64, limit: Int
  ) -> [DirectoryEntry] {
    let own = state.withLock { state -> [DirectoryEntry] in
      guard let here = state.directories[directory] else { return [] }
      var found: [DirectoryEntry] = []
      for (cookie, name) in here.order[here.index(after: cookie)...] {
        if found.count >= limit || cookie > theirs.last?.cookie ?? .max { break }
        guard let entry = here.entries[name], entry.cookie == cookie else { continue }
        found.append(DirectoryEntry(name: name, inode: entry.file.inode, type: .file, cookie: cookie))
      }
      return found
    }
    guard let last = own.last?.cookie else { return theirs }
    // There may be more of these before the rest of the others.
    let those = own.count < limit ? theirs : theirs.filter { $0.cookie <= last }
    return (those + own).sorted { $0.cookie < $1.cookie }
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
  /// Gives a file a name that is free.
  func link(_ file: LocalFile, as name: FileName, in directory: InodeNumber) {
    state.withLock { $0.add(name, file, to: directory) }
    file.change { $0.links += 1 }
  }
  /// Takes a name away; false where none of these has it.
  @discardableResult
  func unlink(_ name: FileName, in directory: InodeNumber) -> Bool {
    let file = state.withLock { $0.remove(name, from: directory) }
    guard let file else { return false }
    // The kernel still has the inode, and forgets it next: until then it can be opened.
    file.change { $0.links -= 1 }
    return true
  }
  /// Gives what is here under one name the other one, and what was there before the first, or none.
  func rename(
    _ name: FileName, in directory: InodeNumber, to newName: FileName, in newDirectory: InodeNumber, exchanges: Bool
  ) {
    let (moved, replaced) = state.withLock { state in
      let (moved, replaced) = (state.remove(name, from: directory), state.remove(newName, from: newDirectory))
      if let moved { state.add(newName, moved, to: newDirectory) }
      if exchanges, let replaced { state.add(name, replaced, to: directory) }
      return (moved, replaced)
    }
    moved?.change { _ in }
    replaced?.change { if !exchanges { $0.links -= 1 } }
  }
  func close(_ file: LocalFile) { if file.closed() { remove(file) } }
  /// The kernel has forgotten an inode.
  func forget(_ inode: InodeNumber) {
    if let file = file(inode.value), file.forgotten() { remove(file) }
  }
  private func remove(_ file: LocalFile) { _ = state.withLock { $0.files.removeValue(forKey: file.inode) } }
  /// Gives their room back: the mount has ended, whoever still holds it.
  func removeAll() {
    // Files that go make holes: not under the lock.
    _ = state.withLock { state in
      defer { (state.files, state.directories) = ([:], [:]) }
      return (state.files, state.directories)
    }
  }
}
