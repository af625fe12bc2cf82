import Borealis
import BorealisClusterDirectory
import BorealisControl

extension BackupSource {
  /// Returns the files of the volume as of `point`, which are read straight from the backup; blocks.
  func files(at point: ArchivedPoint) throws -> VolumeFileSystem {
    let volume: PastVolume = try wait { try await PastVolume(history, at: point.position, places) }
    return try VolumeFileSystem.readOnly(on: PastPageSpace(volume))
  }
}

/// The pages of a backup at one commit, on which a file system can be mounted for reading.
private final class PastPageSpace: PageSpace {
  private let volume: PastVolume
  var pageSize: Int { volume.pageSize }

  init(_ volume: PastVolume) { self.volume = volume }

  func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
    buffer.copyBytes(from: try volume.page(page) ?? [UInt8](repeating: 0, count: pageSize))
    return .zero
  }
  func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
    try volume.pagesInUse(of: object, from: index)
  }
}
