import BorealisFileSystem
import BorealisSystem
import CBorealisFUSE

/// The reply to a FUSE request.
enum Answer {
  case done
  case error(Int32)
  case attributes(FileAttributes)
  /// The result of a lookup, where nil is a negative entry that the kernel may cache.
  case entry(FileAttributes?)
  case opened(fuse_file_info)
  case created(FileAttributes, fuse_file_info)
  case bytes(UnsafeRawBufferPointer)
  case target([UInt8])
  case written(Int)
  case offset(UInt64)
  case numbers(borealis_statvfs)
}

/// A request from the kernel, which is valid until its reply is sent.
struct FUSERequest: Sendable {
  /// The address of libfuse's structure.
  let address: UInt

  init(address: UInt) { self.address = address }
  init(_ request: fuse_req_t?) { address = UInt(bitPattern: request) }

  private var raw: fuse_req_t? { OpaquePointer(bitPattern: address) }

  var mount: FUSEMount {
    guard let owner = fuse_req_userdata(raw) else { preconditionFailure("a request without a mount") }
    return Unmanaged<FUSEMount>.fromOpaque(owner).takeUnretainedValue()
  }
  /// The ID of the calling thread, or 0 if it is outside this PID namespace.
  var caller: Int32 { fuse_req_ctx(raw)?.pointee.pid ?? 0 }
  /// Returns the owner and mode of an inode that this request creates.
  func owner(mode: UInt32) -> FileOwner {
    let context = fuse_req_ctx(raw)
    let (user, group, mapping) = (context?.pointee.uid ?? 0, context?.pointee.gid ?? 0, mount.caching.ownerMapping)
    return FileOwner(
      mode: UInt16(mode & 0o7777), uid: mapping?.storing(user: user) ?? user,
      gid: mapping?.storing(group: group) ?? group)
  }

  // MARK: Answering

  func none() { fuse_reply_none(raw) }
  /// Replies with an errno, or with success for 0.
  func fail(_ code: Int32) { fuse_reply_err(raw, code) }

  /// Sends a reply, and returns whether the kernel accepted it.
  @discardableResult
  func send(_ answer: Answer, _ caching: KernelCaching) -> Bool {
    let code: Int32
    switch answer {
    case .done: code = fuse_reply_err(raw, 0)
    case .error(let number): code = fuse_reply_err(raw, number)
    case .attributes(let attributes):
      var numbers = caching.numbers(attributes)
      code = fuse_reply_attr(raw, &numbers, caching.seconds(of: attributes))
    case .entry(let attributes):
      var entry = caching.entry(attributes)
      code = fuse_reply_entry(raw, &entry)
    case .opened(var information): code = fuse_reply_open(raw, &information)
    case .created(let attributes, var information):
      var entry = caching.entry(attributes)
      code = fuse_reply_create(raw, &entry, &information)
    case .bytes(let bytes):
      code = fuse_reply_buf(raw, bytes.baseAddress?.assumingMemoryBound(to: CChar.self), bytes.count)
    case .target(let bytes):
      code = (bytes + [0]).withUnsafeBytes {
        fuse_reply_readlink(raw, $0.baseAddress?.assumingMemoryBound(to: CChar.self))
      }
    case .written(let count): code = fuse_reply_write(raw, count)
    case .offset(let offset): code = fuse_reply_lseek(raw, off_t(clamping: offset))
    case .numbers(var numbers): code = fuse_reply_statfs(raw, &numbers)
    }
    return code == 0
  }

  // MARK: Directory entries

  /// Adds an entry without attributes, and returns its size.
  ///
  /// If the returned size exceeds that of the buffer, the entry was not added.
  func add(
    _ name: UnsafePointer<CChar>, _ inode: InodeNumber, _ type: FileType, next: UInt64,
    to buffer: UnsafeMutableRawBufferPointer
  ) -> Int {
    var numbers = borealis_stat()
    numbers.st_ino = .init(inode.value)
    numbers.st_mode = type.bits
    return fuse_add_direntry(
      raw, buffer.baseAddress?.assumingMemoryBound(to: CChar.self), buffer.count, name, &numbers,
      off_t(clamping: next))
  }
  /// Adds an entry with attributes.
  ///
  /// If the attributes are nil, the kernel requests them when needed.
  func add(
    _ name: UnsafePointer<CChar>, _ inode: InodeNumber, _ type: FileType, _ attributes: FileAttributes?,
    _ caching: KernelCaching, next: UInt64, to buffer: UnsafeMutableRawBufferPointer
  ) -> Int {
    var entry = caching.entry(attributes)
    entry.attr.st_ino = .init(inode.value)
    entry.attr.st_mode = attributes.map { $0.numbers.st_mode } ?? type.bits
    return fuse_add_direntry_plus(
      raw, buffer.baseAddress?.assumingMemoryBound(to: CChar.self), buffer.count, name, &entry,
      off_t(clamping: next))
  }
}

/// The policy by which the kernel may cache names, attributes and data.
struct KernelCaching: Sendable {
  /// The cache timeout of names and attributes.
  let seconds: Double
  /// Whether the kernel keeps a file's cached data when the file is opened again.
  let keepsData: Bool
  /// Whether I/O bypasses the kernel's page cache; if so, files can be mapped into memory only with `MAP_PRIVATE`.
  let isDirect: Bool
  /// The translation between the user and group IDs that the volume stores and those that the kernel sees.
  let ownerMapping: OwnerMapping?
  /// Whether writes through shared memory change the timestamps of files without the kernel's knowledge.
  private let hasSharedFiles: Bool
  /// Knows the files that grow without the kernel's knowledge.
  private let growth: SharedGrowth?

  /// The cache timeout if only this mount changes the files; it can be long, because the kernel sees every change.
  private static let longSeconds = 86400.0

  init(_ options: MountOptions, isStill: Bool, growth: SharedGrowth?) {
    self.growth = growth
    let mayMove = options.contentsMayMove || !isStill
    seconds = mayMove ? 0 : KernelCaching.longSeconds
    keepsData = !mayMove
    hasSharedFiles = options.sharedFiles != nil
    ownerMapping = options.ownerMapping
    // Data that changes outside this mount must not be cached. The kernel detects such changes by size and mtime, but
    // the writer may store a new mtime long after it has overwritten the data.
    isDirect = options.bypassesKernelCache || mayMove
  }
  /// Returns the cache timeout for attributes.
  ///
  /// A reply can reach the kernel after a change that it does not reflect. The kernel detects this for files, but would
  /// keep a directory's stale timestamp, so a directory's attributes are cached for at most one second.
  func seconds(of attributes: FileAttributes) -> Double {
    if let growth, growth.size(of: attributes.inode) > 0 { return 0 }
    return attributes.type == .directory || hasSharedFiles ? min(seconds, 1) : seconds
  }
  func entry(_ attributes: FileAttributes?) -> fuse_entry_param {
    var entry = fuse_entry_param()
    entry.attr_timeout = seconds
    entry.entry_timeout = seconds
    guard let attributes else { return entry }
    entry.attr_timeout = seconds(of: attributes)
    entry.ino = attributes.inode.value
    // The generation distinguishes reuses of an inode number, and this file system never reuses one.
    entry.generation = 1
    entry.attr = numbers(attributes)
    return entry
  }
  /// Returns the attributes as the kernel is to see them.
  func numbers(_ attributes: FileAttributes) -> borealis_stat {
    var numbers = attributes.numbers
    if let grown = growth?.size(of: attributes.inode), grown > attributes.size {
      (numbers.st_size, numbers.st_blocks) = (off_t(grown), .init(grown / 512))
    }
    if let owner = ownerMapping?.showing(.init(user: attributes.uid, group: attributes.gid)) {
      (numbers.st_uid, numbers.st_gid) = (owner.user, owner.group)
    }
    return numbers
  }
}

extension FileType {
  var bits: UInt32 {
    switch self {
    case .file: S_IFREG
    case .directory: S_IFDIR
    case .symbolicLink: S_IFLNK
    }
  }
}

extension FileAttributes {
  /// The attributes as a `stat` structure.
  var numbers: borealis_stat {
    var s = borealis_stat()
    s.st_ino = .init(inode.value)
    s.st_mode = type.bits | UInt32(mode)
    s.st_nlink = .init(links)
    s.st_uid = uid
    s.st_gid = gid
    s.st_size = off_t(clamping: size)
    s.st_blksize = 4096
    // Holes count as allocated, because finding them would dominate the cost of the request.
    s.st_blocks = .init((size + 511) / 512)
    s.st_mtim = FileAttributes.time(modified)
    s.st_ctim = FileAttributes.time(changed)
    s.st_atim = FileAttributes.time(accessed)
    return s
  }
  private static func time(_ nanoseconds: Int64) -> timespec {
    let (seconds, rest) = nanoseconds.quotientAndRemainder(dividingBy: 1_000_000_000)
    // `tv_nsec` must not be negative, even for a time before 1970.
    return rest < 0
      ? timespec(tv_sec: Int(seconds) - 1, tv_nsec: Int(rest) + 1_000_000_000)
      : timespec(tv_sec: Int(seconds), tv_nsec: Int(rest))
  }
}
