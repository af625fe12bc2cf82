import Borealis
import Foundation

extension MountCapacity {
  /// Takes the total and free space of the disk that holds `directory`, divided among the volume's copies on that disk.
  package init(ofDiskWith directory: String, copies: Int) {
    let copies = UInt64(copies)
    let found = try? FileManager.default.attributesOfFileSystem(forPath: directory)
    let total = (found?[.systemSize] as? NSNumber)?.uint64Value ?? 0
    let free = (found?[.systemFreeSize] as? NSNumber)?.uint64Value ?? 0
    self.init(total: ByteCount(total / copies), free: ByteCount(free / copies))
  }
}
