import BorealisCore
import BorealisFileSystem
import BorealisVolume
import Foundation
import Testing

/// A volume on which one large commit was cut short and the next was made, as this format was written first.
///
/// The fixture is never edited. It has a line for each page of 2 KiB: object, index, and the bytes without the zeros at
/// their end. Page `n` of `/file` begins with the number `n + 1`, or with 1000 more where the commit has changed it.
@Suite struct UnsettledFixtureTests {
  private static let url = URL(filePath: #filePath).deletingLastPathComponent().appending(
    path: "Fixtures/unsettled-2.txt")
  private static let changed: [UInt64] = [0, 3, 4, 5, 17, 39, 40, 41]

  private static func bytes(of page: UInt64, isChanged: Bool) -> [UInt8] {
    var bytes: [UInt8] = []
    bytes.appendInteger(page + (isChanged ? 1001 : 1))
    return bytes + [UInt8](repeating: 0, count: 2040)
  }
  private static var options: FileSystemOptions {
    var options = FileSystemOptions()
    (options.reclaiming, options.clock, options.writeBytesMax) = (.byHand, { 1 }, ByteCount(4096))
    return options
  }

  @Test func itIsReadAndSettled() throws {
    let space = InMemoryPageSpace(pageSize: 2048)
    var transaction = MiniTransaction(pageSize: 2048)
    for line in try String(contentsOf: Self.url, encoding: .utf8).split(separator: "\n") {
      let words = line.split(separator: " ")
      let (numbers, digits) = (words.prefix(2).compactMap { UInt64($0) }, words[2].compactMap(\.hexDigitValue))
      let bytes = stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
      transaction.write(PageID(object: ObjectID(numbers[0]), index: numbers[1]), at: 0, bytes)
    }
    _ = try space.commit(transaction)
    let files = try VolumeFileSystem.mount(space, options: Self.options)
    let file = try files.file(at: "/file")
    let wanted = (0..<42).flatMap { Self.bytes(of: $0, isChanged: Self.changed.contains($0)) }
    var steps = 0
    repeat {
      let isRight = try files.read(file, at: 0, count: .max) == wanted
      #expect(try isRight && files.check().problems == [])
      steps += 1
    } while try files.settleStep(EngineLease(file)) != nil
    try files.reclaim()
    #expect(steps > 2 && space.objects.filter { $0.key.value > 1 }.map(\.value) == [42])
  }
}
