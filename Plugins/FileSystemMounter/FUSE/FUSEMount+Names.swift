import BorealisFileSystem
import BorealisSystem
import CBorealisFUSE

// Names and attributes.
extension FUSEMount {
  /// Records a name that is being reported to the kernel, for the mount options that select files by path.
  func found(_ name: FileName, in directory: InodeNumber, _ inode: InodeNumber, _ type: FileType) {
    blockFiles?.found(name, in: directory, inode, type)
    shared?.found(name, in: directory, inode, type)
    if type == .directory { localFiles?.found(name, in: directory, inode) }
  }
  func lookup(_ name: FileName, in directory: InodeNumber) throws(FileSystemError) -> Answer {
    if let own = localFiles?.find(name, in: directory) { return entry(own) }
    do throws(FileSystemError) {
      let attributes = try files.lookup(name, in: directory)
      found(name, in: directory, attributes.inode, attributes.type)
      return .entry(attributes)
    } catch {
      // An entry without attributes lets the kernel cache that the name is absent. That is safe only if nothing but
      // this mount can create the name; `caching.seconds` is 0 otherwise.
      guard error.code == .notFound, caching.seconds > 0, removed.attributes(directory) == nil else { throw error }
      return .entry(nil)
    }
  }
  func attributes(_ inode: InodeNumber) throws(FileSystemError) -> Answer {
    if let own = localFiles?.file(inode.value) { return .attributes(own.attributes) }
    do throws(FileSystemError) { return .attributes(try files.attributes(of: inode)) } catch {
      guard error.code == .notFound, let gone = removed.attributes(inode) else { throw error }
      return .attributes(gone)
    }
  }
  func setAttributes(
    _ inode: InodeNumber, _ numbers: borealis_stat, _ which: Int32, isOpen: Bool
  ) throws(FileSystemError) -> Answer {
    func has(_ bit: Int32) -> Bool { which & bit != 0 }
    func time(_ t: timespec) -> Int64 { Int64(t.tv_sec) &* 1_000_000_000 &+ Int64(t.tv_nsec) }
    let now = Int64(clamping: SystemClock.wallClock)
    let mapping = caching.ownerMapping
    var change = AttributeChange()
    if has(FUSE_SET_ATTR_MODE) { change.mode = UInt16(numbers.st_mode & 0o7777) }
    if has(FUSE_SET_ATTR_UID) { change.uid = mapping?.storing(user: numbers.st_uid) ?? numbers.st_uid }
    if has(FUSE_SET_ATTR_GID) { change.gid = mapping?.storing(group: numbers.st_gid) ?? numbers.st_gid }
    if has(FUSE_SET_ATTR_SIZE) { change.size = UInt64(max(0, numbers.st_size)) }
    if has(FUSE_SET_ATTR_ATIME) { change.accessed = time(numbers.st_atim) }
    if has(FUSE_SET_ATTR_MTIME) { change.modified = time(numbers.st_mtim) }
    if has(FUSE_SET_ATTR_ATIME_NOW) { change.accessed = now }
    if has(FUSE_SET_ATTR_MTIME_NOW) { change.modified = now }
    if let own = localFiles?.file(inode.value) { return try setAttributes(own, change, isOpen: isOpen) }
    try shared?.drain()
    defer { shared?.refresh(inode) }
    do throws(FileSystemError) {
      // If the size is unchanged, ftruncate(2) updates the modification time, but truncate(2) does not.
      if isOpen, let size = change.size, try files.attributes(of: inode).size == size { change.modified = now }
      try truncating(inode, to: change.size) { () throws(FileSystemError) in
        try files.setAttributes(of: inode, change)
      }
      if let size = change.size { options.promised?.cut(inode, to: size) }
      return .attributes(try files.attributes(of: inode))
    } catch {
      // The attributes of a removed directory can be changed for as long as a process has it open.
      guard error.code == .notFound, let gone = removed.change(inode, { $0.apply(change) }) else { throw error }
      return .attributes(gone)
    }
  }

  // MARK: Creating

  /// Applies group inheritance if the directory has the set-group-ID bit.
  private func inherited(
    _ owner: FileOwner, from directory: InodeNumber, isDirectory: Bool
  ) throws(FileSystemError) -> FileOwner {
    let parent = try files.attributes(of: directory)
    guard parent.mode & 0o2000 != 0 else { return owner }
    var owner = owner
    owner.gid = parent.gid
    if isDirectory { owner.mode |= 0o2000 }
    return owner
  }
  func makeFile(_ name: FileName, in directory: InodeNumber, _ owner: FileOwner) throws(FileSystemError) -> Answer {
    let owner = try inherited(owner, from: directory, isDirectory: false)
    if let own = try makeLocal(name, in: directory, owner, isExclusive: true) { return entry(own) }
    try shared?.drain()
    let inode = try files.create(name, in: directory, .exclusive, owner: owner)
    found(name, in: directory, inode, .file)
    return .entry(try files.attributes(of: inode))
  }
  func makeDirectory(
    _ name: FileName, in directory: InodeNumber, _ owner: FileOwner
  ) throws(FileSystemError) -> Answer {
    let owner = try inherited(owner, from: directory, isDirectory: true)
    try shared?.drain()
    let inode = try files.makeDirectory(name, in: directory, owner: owner)
    found(name, in: directory, inode, .directory)
    return .entry(try files.attributes(of: inode))
  }
  func makeLink(
    _ name: FileName, in directory: InodeNumber, _ target: [UInt8], _ owner: FileOwner
  ) throws(FileSystemError) -> Answer {
    if options.refusesLinks?() == true { return .error(EPERM) }
    let owner = try inherited(owner, from: directory, isDirectory: false)
    try shared?.drain()
    let inode = try files.makeSymbolicLink(name, in: directory, target: target, owner: owner)
    return .entry(try files.attributes(of: inode))
  }
  func create(
    _ name: FileName, in directory: InodeNumber, _ owner: FileOwner, _ information: fuse_file_info
  ) throws(FileSystemError) -> Answer {
    let owner = try inherited(owner, from: directory, isDirectory: false)
    let isExclusive = information.flags & O_EXCL != 0
    if let own = try makeLocal(name, in: directory, owner, isExclusive: isExclusive) {
      return .created(own.attributes, try open(own, information))
    }
    try shared?.drain()
    let inode = try files.create(name, in: directory, isExclusive ? .exclusive : .openExisting, owner: owner)
    let file = try files.open(inode)
    found(name, in: directory, file.inode, .file)
    let attributes = try files.attributes(of: file)
    return .created(attributes, try begin(file, attributes, information))
  }

  // MARK: Removing

  // These functions ignore errors from closing a file. The handle is closed regardless, and an unlinked file that could
  // not be deleted stays on a persistent list, from which the next mount deletes it.

  func unlink(_ name: FileName, in directory: InodeNumber) throws(FileSystemError) -> Answer {
    if localFiles?.unlink(name, in: directory) == true { return .done }
    try shared?.drain()
    try removing(try files.lookup(name, in: directory)) { () throws(FileSystemError) in
      try files.unlink(name, in: directory)
    }
    return .done
  }
  func removeDirectory(_ name: FileName, in directory: InodeNumber) throws(FileSystemError) -> Answer {
    let before = try files.lookup(name, in: directory)
    guard localFiles?.isEmpty(before.inode) != false else {
      throw FileSystemError(.notEmpty, operation: "removeDirectory", inode: before.inode, path: name.description)
    }
    try shared?.drain()
    try files.removeDirectory(name, in: directory)
    blockFiles?.removed(before.inode)
    shared?.removed(before.inode)
    localFiles?.removed(before.inode)
    if let held = removed.add(before) { try? files.close(held) }
    return .done
  }
  /// Runs `body`, which unlinks the file with the attributes `before`, and if that was its last link, keeps the file
  /// open until the kernel sends FORGET.
  ///
  /// Otherwise a process that has looked the file up but not yet opened it would get `ESTALE`. The kernel hides that
  /// error by repeating the lookup, but only once, which is not enough for a name that is replaced frequently.
  func removing(
    _ before: FileAttributes?, _ body: () throws(FileSystemError) -> Void
  ) throws(FileSystemError) {
    guard let before, before.links == 1 || before.type == .directory else { return try body() }
    // If the file cannot be opened, it is unlinked anyway, and only the protection against `ESTALE` is lost.
    let held = before.type == .file ? try? files.open(before.inode) : nil
    do throws(FileSystemError) { try body() } catch {
      if let held { try? files.close(held) }
      throw error
    }
    blockFiles?.removed(before.inode)
    shared?.removed(before.inode)
    options.promised?.cut(before.inode, to: 0)
    if before.type == .directory { localFiles?.removed(before.inode) }
    if let older = removed.add(before, held: held) { try? files.close(older) }
  }
  /// Handles FUSE's FORGET request, with which the kernel drops its references to an inode.
  func forget(_ inode: InodeNumber) {
    guard !LocalFiles.owns(inode.value) else {
      localFiles?.forget(inode)
      return
    }
    if let held = removed.forget(inode) { try? files.close(held) }
  }
}

extension FileAttributes {
  mutating func apply(_ change: AttributeChange) {
    mode = change.mode ?? mode
    uid = change.uid ?? uid
    gid = change.gid ?? gid
    modified = change.modified ?? modified
    accessed = change.accessed ?? accessed
  }
}
