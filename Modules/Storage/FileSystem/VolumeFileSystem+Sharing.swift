import BorealisCore
import BorealisVolume
import BorealisVolumeHost

/// A mount that can serve `MountOptions.sharedFiles` through shared memory.
///
/// Plugins/FileSystemMounter/SharedIO.md describes the protocol.
package protocol MemorySharingMount: MountedFileSystem {
  /// The descriptors that the server must inherit from 3 on, or none if the mount shares no memory.
  ///
  /// There are two for the buffer pool, and two more if the server can read the local cache. They stay open for the
  /// lifetime of this object.
  var sharedDescriptors: [Int32] { get }
}

extension VolumeFileSystem {
  private var volume: Volume? { space as? Volume }
  /// The shared memory that already holds the volume's cache, if there is any.
  package var frameMemory: (any FrameMemory)? { volume?.frameMemory }
  /// The bytes that the volume's cache can take before it evicts pages.
  package var freeCacheBytes: Int { volume?.freeCacheBytes ?? 0 }
  /// The memory of the cache's frames, including those that are free.
  package var allocatedCacheBytes: Int { volume?.allocatedCacheBytes ?? 0 }

  /// The writer's local cache, if it has one that other processes can read.
  package var sharedLocalCache: SharedLocalCache? { volume?.sharedLocalCache }

  /// Moves the cache of the volume's writer into `memory`, or returns false if that is not possible.
  package func shareCache(in memory: any FrameMemory, _ directory: any FrameDirectory) -> Bool {
    volume?.shareCache(in: memory, directory) ?? false
  }
  /// Returns the object whose pages are exactly the blocks of a file, or 0 if there is no such object.
  package func soleObject(of file: OpenFile) -> UInt64 {
    let attributes = file.live.attributes
    return attributes.shadow == nil ? attributes.object : 0
  }
  /// Lets other processes read the cached pages that lie completely within `bytes`, which were just read or written.
  package func publish(_ file: OpenFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) {
    let (object, size) = (soleObject(of: file), UInt64(pageSize))
    guard object != 0, bytes.count >= pageSize else { return }
    let first = (offset + size - 1) / size
    volume?.publish(
      from: PageID(object: ObjectID(object), index: first),
      matching: UnsafeRawBufferPointer(rebasing: bytes[Int(first * size - offset)...]))
  }
  /// Publishes up to `count` blocks from `block` on that lie within the file and have never been written.
  package func publishUntouched(_ file: OpenFile, from block: UInt64, count: UInt64) {
    let (object, blocks) = (soleObject(of: file), file.live.attributes.size / UInt64(pageSize))
    guard object != 0, block < blocks else { return }
    let first = PageID(object: ObjectID(object), index: block)
    volume?.publishUntouched(from: first, count: Int(min(count, blocks - block)))
  }
  /// Writes the part of `bytes` that lies within the file's size, in one mini-transaction.
  ///
  /// If the file was truncated after the caller checked its size, the result is that of a write before the truncation.
  package func overwrite(_ file: OpenFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(FileSystemError) {
    let live = try file.check("write", self)
    guard let target else { throw FileSystemError(.readOnly, operation: "write", inode: file.inode) }
    try settle(live)
    _ = try commitInside(live, target, "write") { transaction, object, size in
      guard offset < size else { return false }
      transaction.write(UnsafeRawBufferPointer(rebasing: bytes.prefix(Int(size - offset))), to: object, at: offset)
      return true
    }
  }
}
