import BorealisSystem

/// The amounts of disk space that the processes of a machine announce to each other.
///
/// Each claim is a read lock on a range of one file or directory, with one byte for each mebibyte. A claim therefore
/// needs no disk space, and ends with its process. Claims are only hints, so errors are ignored. Linux only.
///
/// Source: fcntl(2), "Open file description locks".
package struct SpaceClaims: Sendable {
  /// One announced amount, which is withdrawn when this object is released.
  package final class Claim: Sendable {
    private let claims: SpaceClaims
    private let start: Int64 = Int64.random(in: 0..<1 << 30) << 32
    private let held: Guarded<(descriptor: Int32, length: Int64)> = Guarded((-1, 0))

    package init(in claims: SpaceClaims) { self.claims = claims }
    deinit { set(0) }

    /// The announced amount.
    package var bytes: UInt64 { UInt64(held.withLock { $0.length }) << 20 }
    /// Replaces the amount, which is rounded down to mebibytes; blocks.
    package func set(_ bytes: UInt64) {
      let length: Int64 = Int64(min(bytes >> 20, 1 << 31))
      held.withLock { held in
        guard length != held.length else { return }
        if held.descriptor < 0 { held.descriptor = claims.openFile() }
        guard held.descriptor >= 0 else { return }
        if length > 0 { _ = lockRange(held.descriptor, setLock, F_RDLCK, start..<start + length) }
        _ = lockRange(held.descriptor, setLock, F_UNLCK, start + length..<start + 1 << 32)
        held.length = length
        // An open descriptor would keep the disk from being unmounted.
        if length == 0 { (_, held.descriptor) = (close(held.descriptor), -1) }
      }
    }
  }
  /// The most claims that are read, which bounds the time of `amounts`.
  private static let countMax: Int = 1024

  private let path: String
  private let flags: Int32

  /// The claims in a file, which is created for its owner alone when it is first needed.
  package init(file: String) { (path, flags) = (file, O_CREAT | O_NOFOLLOW) }
  /// The claims of the storage nodes on the disk that holds `directory`, which are on the root of its file system.
  package init(ofDiskWith directory: String) {
    (path, flags) = (rootOfDisk(with: directory), O_DIRECTORY)
  }
  private func openFile() -> Int32 { open(path, O_RDONLY | O_CLOEXEC | flags, 0o600) }

  /// The amounts of all claims in bytes, including those of this process; blocks.
  package var amounts: [UInt64] {
    let descriptor: Int32 = open(path, O_RDONLY | O_CLOEXEC | flags & ~O_CREAT)
    guard descriptor >= 0 else { return [] }
    defer { close(descriptor) }
    var (found, unsearched): ([UInt64], [Range<Int64>]) = ([], [0..<1 << 62])
    // The kernel returns any one lock in a range, so the search continues on both sides of it.
    while found.count < Self.countMax, let range = unsearched.popLast() {
      guard !range.isEmpty, let other = lockRange(descriptor, getLock, F_WRLCK, range) else { continue }
      found.append(UInt64(min(other.count, 1 << 31)) << 20)
      unsearched += [range.lowerBound..<other.lowerBound, other.upperBound..<range.upperBound]
    }
    return found
  }
}

/// Returns the highest directory above `path` that is on the same device.
func rootOfDisk(with path: String) -> String {
  guard let resolved = realpath(path, nil) else { return path }
  defer { free(resolved) }
  var root: String = String(cString: resolved)
  let device: UInt64? = Files.device(of: root)
  while root != "/", case let parent = Files.parent(of: root), Files.device(of: parent) == device { root = parent }
  return root
}

/// The values of `F_OFD_GETLK` and `F_OFD_SETLK`, which Swift does not import.
let (getLock, setLock): (Int32, Int32) = (36, 37)

/// Performs a command for a range, and returns the part of it that the resulting lock covers.
func lockRange(_ descriptor: Int32, _ command: Int32, _ type: Int32, _ range: Range<Int64>) -> Range<Int64>? {
  #if os(Linux)
    var lock: flock = flock()
    (lock.l_type, lock.l_start, lock.l_len) = (Int16(type), off_t(range.lowerBound), off_t(range.count))
    guard fcntl(descriptor, command, &lock) == 0, lock.l_type != Int16(F_UNLCK), lock.l_len > 0 else { return nil }
    return (Int64(lock.l_start)..<Int64(lock.l_start) + Int64(lock.l_len)).clamped(to: range)
  #else
    return nil
  #endif
}
