import BorealisClusterDirectory
import BorealisLifecycle
import BorealisSystem
import Foundation
import Testing

@Suite struct LogTailTests {
  @Test func theTimesOfAllEnginesAreRead() {
    let text = """
      2026-01-02 03:04:05.250 UTC [7] client backend LOG:  duration: 9.1 ms  statement: SELECT
      \t2026-01-02 03:04:05 forged
      2026-01-02T03:04:06.500000Z 0 [System] ready
      2026-01-02  3:04:07 0 [Note] ready
      """
    let entries = LogTail.entries(in: text, of: "a", isSlowLog: false)
    #expect(entries.map { $0.time - 1_767_323_045 } == [0.25, 1.5, 2])
    #expect(entries.map(\.isSlowQuery) == [true, false, false])
  }

  @Test func noEntryIsLostOrRepeatedWhenTheLogIsRotated() throws {
    let directory = NSTemporaryDirectory() + "/logs-\(UUID().uuidString)"
    defer { Files.removeAll(directory) }
    try FileManager.default.createDirectory(atPath: directory + "/sqlite/shop/a", withIntermediateDirectories: true)
    let file = ClusterFile(identifier: "shop", readers: 0, size: "local.small")
    try JSONEncoder().encode(file).write(to: URL(filePath: ClusterFile.path(in: directory)))
    var (tail, seen) = (LogTail(ofClusterIn: directory), [String]())
    let lines = (10..<50).map { "2026-01-02 03:04:\($0) entry" }
    for (index, line) in lines.enumerated() {
      Files.append(line, to: directory + "/sqlite/shop/a/log", bytesMax: 150)
      if index % 3 == 0 { seen += try tail.next().map(\.text) }
    }
    #expect(seen == lines)
  }
}
