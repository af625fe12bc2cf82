import BorealisSystem
import Foundation
import Testing

@testable import BorealisService

/// What a cluster says, and to whom it does not listen.
@Suite struct LineWriterTests {
  @Test func nobodyIsWaitedForAndWhatIsLeftOutIsCounted() async throws {
    let pipe = Pipe()
    let writer = LineWriter(pipe.fileHandleForWriting)
    // More than the pipe holds, and more lines than may wait.
    let count = 5000
    for i in 0..<count { writer.add("\(i) " + String(repeating: "x", count: 200)) }
    let end = pipe.fileHandleForReading
    let reader = Task { await onThread { String(decoding: end.readDataToEndOfFile(), as: UTF8.self) } }
    await writer.finish(milliseconds: 60_000)
    try pipe.fileHandleForWriting.close()
    let lines = await reader.value.split(separator: "\n")
    let leftOut = lines.compactMap { $0.firstMatch(of: /^\((\d+) lines were dropped/).flatMap { Int($0.output.1) } }
    #expect(lines.first?.hasPrefix("0 x") == true)
    #expect(leftOut.reduce(0, +) > 0)
    #expect(lines.count - leftOut.count + leftOut.reduce(0, +) == count)
  }
  /// The name of a user who fails to log in is in a server's log.
  @Test func terminalsGetNoOrders() {
    #expect(
      printable("user \"\u{1B}]52;c;x\u{07}\u{9B}2J\"\r\n\tä")
        == "user \"\u{FFFD}]52;c;x\u{FFFD}\u{FFFD}2J\"\u{FFFD}\n\tä")
  }
}
