import BorealisFileSystem
import BorealisSystem
import CBorealisFUSE
import Synchronization

/// libfuse's session: the connection to the kernel.
final class FUSESession: Sendable {
  /// The address of libfuse's structure; written before any thread serves, and cleared after the last has ended.
  private let address = Atomic<UInt>(0)
  private let isDeviceClosed = Atomic<Bool>(false)
  /// Serializes closing the device and ending the session.
  private let ending = Mutex<Void>(())
  /// The address of the `FUSEMount`, which is retained for libfuse's callbacks until the session ends.
  private let owner = Atomic<UInt>(0)

  /// Creates the session and mounts it.
  func begin(
    _ mount: FUSEMount, at point: MountPoint, _ options: MountOptions, isReadOnly: Bool
  ) throws(MountError) {
    // Mounts are serialized, because libfuse has one error log for the whole process.
    try FUSELog.shared.mountLock.withLock { _ throws(MountError) in
      _ = FUSELog.shared.take()
      let session = try make(mount, point, options, isReadOnly: isReadOnly)
      guard fuse_session_mount(session, point.path) == 0 else {
        let code = errno
        fuse_session_destroy(session)
        releaseOwner()
        throw failure(point.path, code, FUSELog.shared.take())
      }
      address.store(UInt(bitPattern: session), ordering: .releasing)
    }
  }
  private func make(
    _ mount: FUSEMount, _ point: MountPoint, _ options: MountOptions, isReadOnly: Bool
  ) throws(MountError) -> OpaquePointer {
    var arguments = fuse_args(argc: 0, argv: nil, allocated: 0)
    defer { fuse_opt_free_args(&arguments) }
    let words = ["borealis", "-o", FUSESession.words(options, isReadOnly: isReadOnly)]
    for word in words where fuse_opt_add_arg(&arguments, word) != 0 {
      throw MountError(.system, point.path, "out of memory")
    }
    let reference = Unmanaged.passRetained(mount).toOpaque()
    owner.store(UInt(bitPattern: reference), ordering: .releasing)
    guard let session = borealis_fuse_session_new(&arguments, FUSEOperations.table, reference) else {
      releaseOwner()
      throw MountError(.system, point.path, FUSELog.shared.take())
    }
    return session
  }
  /// The options for `-o`.
  static func words(_ options: MountOptions, isReadOnly: Bool) -> String {
    // Special characters in the name are replaced, because libfuse treats a comma as the end of an option and a
    // backslash as an escape.
    let source = options.source.map { $0 == "," || $0 == "\\" || $0.isNewline ? "_" : $0 }
    var words = ["fsname=\(String(source))", "subtype=borealis", "default_permissions", "noatime"]
    if options.allowsOtherUsers { words.append("allow_other") }
    if isReadOnly { words.append("ro") }
    return words.joined(separator: ",")
  }
  private func failure(_ path: String, _ code: Int32, _ log: String) -> MountError {
    let reason = log.isEmpty ? String(cString: strerror(code)) : log
    guard code == EPERM || code == EACCES || geteuid() != 0 else { return MountError(.system, path, reason) }
    return MountError(
      .notPossible, path,
      "\(reason). Mounting as root requires CAP_SYS_ADMIN (for a container, use `--cap-add SYS_ADMIN "
        + "--security-opt apparmor=unconfined`); an unprivileged user must own the directory, and "
        + "\(MountPrerequisites.helper) must be setuid root. If it has an AppArmor profile, that must allow the directory"
    )
  }

  /// Receives requests until the connection ends, and passes `run` a function that processes each of them.
  func serve(_ run: (() -> Void) -> Void) {
    guard let session = OpaquePointer(bitPattern: address.load(ordering: .acquiring)) else { return }
    var buffer = fuse_buf()
    while fuse_session_exited(session) == 0 {
      let count = fuse_session_receive_buf(session, &buffer)
      if count == -EINTR || count == -EAGAIN { continue }
      // Zero means that the file system was unmounted, and a negative value that the connection has failed.
      guard count > 0 else { break }
      run { fuse_session_process_buf(session, &buffer) }
    }
    fuse_session_exit(session)
    free(buffer.mem)
  }
  /// Replaces the FUSE descriptor with /dev/null, so that threads receive no more requests and replies are discarded.
  func closeDevice() {
    ending.withLock { _ in
      guard let session = OpaquePointer(bitPattern: address.load(ordering: .acquiring)) else { return }
      let nothing = open("/dev/null", O_RDWR | O_CLOEXEC)
      guard nothing >= 0 else { return }
      let device = fuse_session_fd(session)
      dup2(nothing, device)
      isDeviceClosed.store(true, ordering: .relaxed)
      _ = fcntl(device, F_SETFD, FD_CLOEXEC)
      close(nothing)
    }
  }
  /// Destroys the session, after all threads have stopped serving.
  func end() {
    ending.withLock { _ in
      let bits = address.exchange(0, ordering: .acquiringAndReleasing)
      guard let session = OpaquePointer(bitPattern: bits) else { return }
      // `fuse_session_unmount` polls the FUSE descriptor, and does nothing if the connection has ended. After
      // `closeDevice`, the descriptor refers to /dev/null and no longer shows that the connection has ended, so the
      // function would unmount whatever has since been mounted at the path.
      if !isDeviceClosed.load(ordering: .relaxed) { fuse_session_unmount(session) }
      fuse_session_destroy(session)
    }
    releaseOwner()
  }
  private func releaseOwner() {
    let bits = owner.exchange(0, ordering: .acquiringAndReleasing)
    if let reference = UnsafeRawPointer(bitPattern: bits) { Unmanaged<FUSEMount>.fromOpaque(reference).release() }
  }
}

/// Captures the log messages of libfuse for use in errors.
final class FUSELog: Sendable {
  static let shared = FUSELog()
  /// Held while mounting, so that the messages belong to one mount.
  let mountLock = Mutex<Void>(())
  private static let linesMax = 20
  private let lines = Mutex<[String]>([])

  private init() {
    borealis_fuse_capture_log { message in
      guard let message else { return }
      FUSELog.shared.add(String(String(cString: message).prefix { !$0.isNewline }))
    }
  }
  private func add(_ line: String) {
    lines.withLock { lines in
      if lines.count == FUSELog.linesMax { lines.removeFirst() }
      lines.append(line)
    }
  }
  /// Removes the captured messages and returns them as one line.
  func take() -> String {
    lines.withLock { lines in
      defer { lines = [] }
      return lines.joined(separator: "; ")
    }
  }
}
