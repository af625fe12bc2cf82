import BorealisCore
import BorealisStorageBackend
import BorealisSystem

/// The volume's identity in `volume.id`: sixteen hexadecimal digits, written once.
enum FleetIdentity {
  /// Reads the volume's identity, and creates the file if it is missing.
  ///
  /// `known` returns the identity in the volume's metadata, or nil for a new volume. A missing file is written with
  /// that identity if there is one, because the storage nodes would refuse to start with a different one.
  static func loadOrCreate(
    in directory: String, known: () throws(StorageBackendError) -> VolumeID? = { nil }
  ) throws(StorageBackendError) -> VolumeID {
    try makeDirectories(directory)
    let path = directory + "/volume.id"
    if let found = try read(path) { return found }
    if let known = try known() {
      try write(known.value, to: path)
      return known
    }
    var time = timespec()
    clock_gettime(CLOCK_REALTIME, &time)
    try write(UInt64(time.tv_sec) << 24 ^ UInt64(time.tv_nsec) ^ UInt64(getpid()) << 44, to: path)
    guard let identity = try read(path) else { throw failure("read \(path)") }
    return identity
  }
  /// Writes the identity durably, unless the file already exists.
  static func write(_ value: UInt64, to path: String) throws(StorageBackendError) {
    try NodeFiles.writeOnce(text(of: value), to: path, mode: 0o644)
  }
  static func text(of value: UInt64) -> String { hexadecimal(value, digits: 16) + "\n" }

  /// Returns whether a storage node's data directory has ever been created.
  ///
  /// `setFormatted` records this in a marker file outside the data directory. The marker therefore survives the loss of
  /// the node's data, and distinguishes such a node from a new one.
  static func isFormatted(_ node: NodeID, in directory: String) -> Bool {
    access("\(directory)/nodes/\(node.value)", F_OK) == 0
  }

  /// Records durably that the node has a directory.
  static func setFormatted(_ node: NodeID, in directory: String) throws(StorageBackendError) {
    try makeDirectories(directory + "/nodes")
    let path = "\(directory)/nodes/\(node.value)"
    let descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o644)
    guard descriptor >= 0 else { throw failure("create \(path)") }
    close(descriptor)
    try NodeFiles.syncDirectory(of: path)
    try NodeFiles.syncDirectory(of: directory + "/nodes")
  }

  static func read(_ path: String) throws(StorageBackendError) -> VolumeID? {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    if descriptor < 0, errno == ENOENT { return nil }
    guard descriptor >= 0 else { throw failure("open \(path)") }
    defer { close(descriptor) }
    var bytes = [UInt8](repeating: 0, count: 32)
    let count = bytes.withUnsafeMutableBytes { readBytes(descriptor, $0.baseAddress, $0.count) }
    guard count == 17, let value = UInt64(String(decoding: bytes.prefix(16), as: UTF8.self), radix: 16) else {
      throw StorageBackendError(
        .cannotOpen, operation: "open", file: nil,
        detail: "\(path) does not contain a volume identity; check that this is the right directory")
    }
    return VolumeID(value)
  }

  private static func makeDirectories(_ path: String) throws(StorageBackendError) {
    var prefix = path.hasPrefix("/") ? "/" : ""
    for part in path.split(separator: "/") {
      prefix += part
      if mkdir(prefix, 0o755) == 0 {
        try NodeFiles.syncNewDirectory(prefix)
      } else if errno != EEXIST {
        throw failure("create \(prefix)")
      }
      prefix += "/"
    }
  }

  private static func failure(_ what: String) -> StorageBackendError {
    let number = errno
    return StorageBackendError(
      number == ENOSPC ? .noSpace : .cannotOpen, operation: "open", file: nil,
      detail: "\(what): \(String(cString: strerror(number)))", advice: systemAdvice(number))
  }
}

private typealias NodeFiles = FileOperations<StorageBackendError>

private func readBytes(_ descriptor: Int32, _ buffer: UnsafeMutableRawPointer?, _ count: Int) -> Int {
  read(descriptor, buffer, count)
}
