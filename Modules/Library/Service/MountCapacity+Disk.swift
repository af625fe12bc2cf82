import Borealis
import Foundation

extension MountCapacity {
  /// The space for each copy on the disk of the nodes' directory.
  package init(ofDiskWith directory: String, copies: Int = AuroraPolicy().copies) {
    let copies = UInt64(copies)
    let found = try? FileManager.default.attributesOfFileSystem(forPath: directory)
    let total = (found?[.systemSize] as? NSNumber)?.uint64Value ?? 0
    let free = (found?[.systemFreeSize] as? NSNumber)?.uint64Value ?? 0
    self.init(total: ByteCount(total / copies), free: ByteCount(free / copies))
  }
}
