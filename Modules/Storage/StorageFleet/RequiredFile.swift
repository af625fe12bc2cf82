import BorealisSystem

/// A small file that the next start reads, and that a scrub therefore verifies on the device.
///
/// The scrub evicts the file from the kernel's page cache, and then reads it as a start would. It remembers the last
/// valid contents. If they change although the file's inode and modification time do not, the device has changed them,
/// and they are written back. This also covers damage that leaves the file valid.
package final class RequiredFile: Sendable {
  package typealias Action = @Sendable () throws -> Void

  private let path: String
  private let (load, restore): (Action, Action?)
  private let known: Guarded<(version: Files.Version, bytes: [UInt8])?> = Guarded(nil)

  /// Remembers the file's current contents if they are valid; blocks.
  ///
  /// - Parameters:
  ///   - load: Reads the file as a start does, and throws if that would fail.
  ///   - restore: Writes the file again from its owner's memory after `load` has failed.
  package init(_ path: String, load: @escaping Action, restore: Action? = nil) {
    (self.path, self.load, self.restore) = (path, load, restore)
    known.withLock { remember(in: &$0) }
  }

  /// Verifies and repairs the file, and returns an event unless it was intact; blocks.
  func scrub() -> StorageFleetEvent? {
    known.withLock { known in
      remember(in: &known)
      evict()
      var isRepaired: Bool = false
      do {
        if let (version, bytes) = known, try writeBack(bytes, ifStill: version) {
          isRepaired = true
          known = Files.version(of: path).map { ($0, bytes) }
        }
        do { try load() } catch {
          guard let restore else { throw error }
          try restore()
          isRepaired = true
        }
        guard isRepaired else { return nil }
        evict()
        try load()
        return .fileRestored(path)
      } catch { return .fileLost(path, reason: "\(error)") }
    }
  }

  /// Remembers the contents of a file that has been written since the last call.
  private func remember(in known: inout (version: Files.Version, bytes: [UInt8])?) {
    guard let version = Files.version(of: path), known?.version != version else { return }
    let bytes: [UInt8] = Files.bytes(of: path)
    let isValid: Bool = (try? load()) != nil && !bytes.isEmpty && bytes.count < 1 << 20
    known = isValid && Files.version(of: path) == version ? (version, bytes) : nil
  }

  private func evict() {
    let descriptor: Int32 = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return }
    defer { close(descriptor) }
    // Only clean pages are evicted. If the flush fails, the read that follows finds what has reached the device.
    _ = flushToDisk(descriptor)
    #if os(Linux)
      _ = posix_fadvise(descriptor, 0, 0, Int32(POSIX_FADV_DONTNEED))
    #endif
  }

  /// Writes `bytes` if the file differs from them without having been written, and returns whether it did.
  ///
  /// The file is overwritten in place, so that a version with which its owner replaces it meanwhile is not lost.
  private func writeBack(_ bytes: [UInt8], ifStill version: Files.Version) throws(SystemError) -> Bool {
    guard Files.bytes(of: path) != bytes else { return false }
    let descriptor: Int32 = open(path, O_WRONLY | O_CLOEXEC)
    let openError: Int32 = errno
    defer { if descriptor >= 0 { close(descriptor) } }
    guard Files.version(of: path) == version else { return false }
    guard descriptor >= 0, pwrite(descriptor, bytes, bytes.count, 0) == bytes.count,
      ftruncate(descriptor, off_t(bytes.count)) == 0, flushToDisk(descriptor) == 0
    else {
      let number: Int32 = descriptor >= 0 ? errno : openError
      throw SystemError(.file, path, "could not rewrite the damaged file: \(Files.reason(number))", number: number)
    }
    return true
  }
}
