import BorealisFileSystem
import BorealisSystem
import CBorealisFUSE

/// A name in a directory, which refers to an inode on the volume, a local file, or nothing.
private struct NamedEntry {
  let name: FileName
  let directory: InodeNumber
  let stored: FileAttributes?
  let local: LocalFile?
  var isTaken: Bool { stored != nil || local != nil }
}

// Rename requests.
extension FUSEMount {
  // Linux's RENAME_NOREPLACE and RENAME_EXCHANGE, which not every C library has.
  private static let noReplaceFlag: UInt32 = 1
  private static let exchangeFlag: UInt32 = 2

  /// Looks up a name on the volume, and returns nil if it does not exist.
  func stored(_ name: FileName, in directory: InodeNumber) throws(FileSystemError) -> FileAttributes? {
    do throws(FileSystemError) { return try files.lookup(name, in: directory) } catch {
      guard error.code == .notFound else { throw error }
      return nil
    }
  }
  private func entry(_ name: FileName, in directory: InodeNumber) throws(FileSystemError) -> NamedEntry {
    let local = localFiles?.find(name, in: directory)
    return NamedEntry(
      name: name, directory: directory, stored: local == nil ? try stored(name, in: directory) : nil, local: local)
  }

  func rename(
    _ name: FileName, in directory: InodeNumber, to newName: FileName, in newDirectory: InodeNumber, _ flags: UInt32
  ) throws(FileSystemError) -> Answer {
    let mode: RenameMode
    switch flags {
    case 0: mode = .replace
    case FUSEMount.noReplaceFlag: mode = .noReplace
    case FUSEMount.exchangeFlag: mode = .exchange
    default: return .error(EINVAL)
    }
    // The kernel holds the locks of both directories, so these entries cannot change before the rename.
    let (old, new) = (try entry(name, in: directory), try entry(newName, in: newDirectory))
    if let code = refusal(old, new, mode) { return .error(code) }
    if old.stored != nil || new.stored != nil { try shared?.drain() }
    if old.local == nil, new.local == nil {
      let replaced = mode == .replace && old.stored?.inode != new.stored?.inode ? new.stored : nil
      try removing(replaced) { () throws(FileSystemError) in
        try files.rename(name, in: directory, to: newName, in: newDirectory, mode)
      }
    } else {
      try renameLocal(old, new, mode)
    }
    if let moved = old.stored { found(newName, in: newDirectory, moved.inode, moved.type) }
    if mode == .exchange, let moved = new.stored { found(name, in: directory, moved.inode, moved.type) }
    return .done
  }
  /// Returns an errno if local files prevent the rename.
  ///
  /// A local file can move only to a path that is configured for local files (`ScratchFiles`), because programs expect
  /// all other files to survive a restart. A rename that would move a local file elsewhere, alone or with its
  /// directory, fails with `EXDEV`, which makes `mv` copy instead. Replacing a directory that contains local files
  /// fails with `ENOTEMPTY`.
  private func refusal(_ old: NamedEntry, _ new: NamedEntry, _ mode: RenameMode) -> Int32? {
    guard let localFiles else { return nil }
    if let replaced = new.stored, mode == .replace, replaced.inode != old.stored?.inode,
      !localFiles.isEmpty(replaced.inode)
    {
      return ENOTEMPTY
    }
    if old.local != nil, !localFiles.isIncluded(new.name, in: new.directory) { return EXDEV }
    if mode == .exchange, new.local != nil, !localFiles.isIncluded(old.name, in: old.directory) { return EXDEV }
    var moves: [(name: FileName, directory: InodeNumber, inode: InodeNumber)] = []
    if let moved = old.stored, moved.type == .directory { moves.append((new.name, new.directory, moved.inode)) }
    if mode == .exchange, let moved = new.stored, moved.type == .directory {
      moves.append((old.name, old.directory, moved.inode))
    }
    return localFiles.stay(after: moves) ? nil : EXDEV
  }
  /// Performs a rename in which at least one name refers to a local file.
  private func renameLocal(
    _ old: NamedEntry, _ new: NamedEntry, _ mode: RenameMode
  ) throws(FileSystemError) {
    guard old.isTaken, mode != .exchange || new.isTaken else {
      throw FileSystemError(.notFound, operation: "rename", path: old.name.description)
    }
    guard mode != .noReplace || !new.isTaken else {
      throw FileSystemError(.exists, operation: "rename", path: new.name.description)
    }
    // A rename between two links to the same file does nothing.
    if old.local === new.local { return }
    if new.stored != nil {
      // The target on the volume is either moved to the old name or removed.
      if mode == .exchange {
        try files.rename(new.name, in: new.directory, to: old.name, in: old.directory, .noReplace)
      } else {
        _ = try unlink(new.name, in: new.directory)
      }
    } else if old.stored != nil {
      try files.rename(old.name, in: old.directory, to: new.name, in: new.directory, .noReplace)
    }
    localFiles?.rename(
      old.name, in: old.directory, to: new.name, in: new.directory, exchanges: mode == .exchange)
  }
}
