public import BorealisFileSystem

/// A mounter that uses FUSE and libfuse3, either as root or through `fusermount3` as an unprivileged user.
///
///     let mount = try FUSEMounter().mount(files, at: "/srv/orders", options: MountOptions())
///     // an unmodified engine works in /srv/orders; every fsync waits for the write quorum
///     try mount.unmount(timeoutMilliseconds: 5000)
///
/// Each mount is served by dedicated threads. `FileSystemMounter` states the durability guarantees.
public struct FUSEMounter: FileSystemMounter {
  private let device: String

  /// Creates a mounter without accessing the system.
  public init() { device = MountPrerequisites.device }
  /// Creates a mounter that checks another device path, so that tests can simulate a missing device.
  package init(device: String) { self.device = device }

  /// Removes the *stale* mounts at or below a directory, which are those whose serving process has ended.
  ///
  /// - Returns: The paths that were unmounted, and an error for each Borealis mount that remains, including those whose
  ///   serving process still runs.
  public static func removeDeadMounts(below directory: String) -> (removed: [String], failures: [MountError]) {
    var (removed, failures): ([String], [MountError]) = ([], [])
    for point in MountPoint.all(below: directory) {
      do throws(MountError) {
        try point.removeDead()
        removed.append(point.path)
      } catch { failures.append(error) }
    }
    return (removed, failures)
  }

  /// Mounts `files` at `path`, and returns when the directory is usable.
  ///
  /// The path must be an empty directory or a stale mount of this user.
  ///
  /// - Throws: `.notPossible` if this machine or user cannot mount, `.unusableDirectory` if the path is unsuitable, or
  ///   `.system` if a system call fails.
  public func mount(
    _ files: VolumeFileSystem, at path: String, options: MountOptions
  ) throws(MountError) -> any MountedFileSystem {
    try mountFUSE(files, at: path, options: options)
  }
  private func mountFUSE(
    _ files: VolumeFileSystem, at path: String, options: MountOptions
  ) throws(MountError) -> FUSEMount {
    let point = try MountPoint(path)
    try MountPrerequisites.check(point.path, options, device: device)
    try point.makeUsable()
    let mount = try FUSEMount(files, at: point, options: options)
    try mount.start()
    return mount
  }
}

extension FUSEMounter: OwnerMappingMounter {}
