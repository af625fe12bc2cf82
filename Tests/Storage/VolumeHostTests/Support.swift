import Borealis
import Foundation

extension Volume {
  /// The whole page, at the head or at a read point.
  func bytes(_ page: PageID, at readPoint: LSN? = nil) throws(VolumeError) -> [UInt8] {
    var buffer = [UInt8](repeating: 0xEE, count: metadata.pageSize)
    let failure: VolumeError? = buffer.withUnsafeMutableBytes { raw in
      do throws(VolumeError) { _ = try read(page, at: readPoint, into: raw) } catch { return error }
      return nil
    }
    if let failure { throw failure }
    return buffer
  }
}

extension VolumeReaderHost {
  /// The first bytes of a page as the reader shows it.
  func prefix(_ page: PageID, _ count: Int, pageSize: Int) throws(VolumeError) -> [UInt8] {
    var buffer = [UInt8](repeating: 0xEE, count: pageSize)
    let failure: VolumeError? = buffer.withUnsafeMutableBytes { raw in
      do throws(VolumeError) { _ = try read(page, into: raw) } catch { return error }
      return nil
    }
    if let failure { throw failure }
    return Array(buffer.prefix(count))
  }
}

/// Page `index` of object 1.
func page(_ index: UInt64, object: UInt64 = 1) -> PageID { PageID(object: ObjectID(object), index: index) }
