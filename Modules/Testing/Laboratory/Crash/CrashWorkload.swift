import Borealis
import Foundation

/// The data of the crash harness, in which each slot is two pages in different extents that change atomically.
enum CrashWorkload {
  static let pageSize = 4096
  static let slots = 64
  static let threads = 4

  /// Options with small protection groups, so that the two pages of a slot often lie in different groups.
  static var options: VolumeOptions {
    var options = VolumeOptions(policy: .aurora)
    options.extentPages = 16
    options.groupBytes = .kibibytes(256)
    options.cacheBytes = .mebibytes(1)
    return options
  }

  static func pages(of slot: Int) -> (PageID, PageID) {
    (PageID(object: ObjectID(1), index: UInt64(slot)), PageID(object: ObjectID(2), index: UInt64(slot) * 3))
  }

  /// Returns a page in which every word is derived from `number`, so that a torn page is detectable.
  static func image(_ number: UInt64) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: pageSize)
    for at in stride(from: 0, to: bytes.count, by: 8) { bytes.storeInteger(number &+ UInt64(at) &* number, at: at) }
    return bytes
  }

  /// Returns the number in both pages of a slot, or a failure if they are torn or differ.
  static func number(in slot: Int, of volume: Volume) throws -> Result<UInt64, BenchError> {
    let (first, second) = pages(of: slot)
    let images = try [first, second].map { page in
      var buffer = [UInt8](repeating: 0, count: pageSize)
      try buffer.withUnsafeMutableBytes { _ = try volume.read(page, into: $0) }
      return buffer
    }
    let number = images[0].withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(as: UInt64.self)) }
    let expected = image(number)
    if images[0] != expected {
      return .failure(BenchError("slot \(slot): the first page is torn (begins with \(number))"))
    }
    if images[1] != expected {
      let other = images[1].withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(as: UInt64.self)) }
      return .failure(
        BenchError("slot \(slot): partial mini-transaction: \(number) in one page, \(other) in the other"))
    }
    return .success(number)
  }
}
