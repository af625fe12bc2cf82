import BorealisComputeEngine
import BorealisFileSystem
import BorealisSystem
import BorealisVolumeHost

// A program's clones share the engine of their original, and therefore its parameters. Whether a database is a quiet
// copy is instead stored on its volume, as an empty file in the root directory.
extension DatabaseServerEngine {
  private static var quietMark: FileName { "quiet-copy" }

  package func isQuietCopy(_ cluster: String) -> Bool { directories.quietCopies.withLock { $0.contains(cluster) } }

  /// Returns whether a server must start as a quiet copy, which a writer first records on the volume; blocks.
  ///
  /// Call it before the pending rewind is cleared.
  @discardableResult
  package func settleCopy(
    of cluster: String, on storage: EngineStorage, _ files: VolumeFileSystem, _ features: EngineFeatures
  ) throws -> Bool {
    var isMarked: Bool = true
    do throws(FileSystemError) { _ = try files.attributes(at: "/\(Self.quietMark)") } catch {
      guard error.code == .notFound else { throw error }
      isMarked = false
    }
    var isQuiet: Bool = isMarked && !features.allowsLiveCopy
    if case .writer(let volume) = storage {
      if !isMarked, !features.allowsLiveCopy { isQuiet = try volume.pendingRewind(witness: nil) == .restore }
      if isQuiet, !isMarked { _ = try files.file(at: "/\(Self.quietMark)", .exclusive) }
      if isMarked, !isQuiet { try files.unlink(Self.quietMark, in: .root) }
      if isMarked != isQuiet { try files.syncAll() }
    }
    directories.quietCopies.withLock { [isQuiet] in if isQuiet { $0.insert(cluster) } else { $0.remove(cluster) } }
    return isQuiet
  }
}
