import BorealisComputeEngine
import BorealisMetrics
import BorealisVolume
import Foundation
import Testing

/// The start of hour 480000.
private let start = 480_000 * 3600

final class ActivityHistoryTests {
  private let directory = NSTemporaryDirectory() + "/activity-\(UUID().uuidString)"
  private var history: ActivityHistory
  private var files: [URL] {
    (try? FileManager.default.contentsOfDirectory(
      at: URL(filePath: directory + "/activity"), includingPropertiesForKeys: nil)) ?? []
  }

  init() throws {
    history = ActivityHistory(ofClusterIn: directory)
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
  }
  deinit { try? FileManager.default.removeItem(atPath: directory) }

  private func add(_ statements: [String], at second: Int, timings: [String: Timing] = [:]) {
    let sessions = statements.map { ActiveSession(waitType: "IO", waitEvent: "Commit", statement: $0) }
    let isWritten = history.append(sessions, timings: timings, of: "a", at: start + second)
    #expect(isWritten)
  }
  private func profile(_ seconds: Range<Int>, period: Int, now: Int) -> LoadProfile {
    history.profile(
      of: "a", during: start + seconds.lowerBound..<start + seconds.upperBound, period: period, now: start + now)
  }

  @Test func theLoadIsTheMeanOfTheSamplesAndAGapHasNone() {
    for (statements, second) in [(["x", "x", "y\n\t\\z"], 0), ([], 1), (["x"], 3)] { add(statements, at: second) }
    let found = profile(0..<4, period: 1, now: 4)
    #expect(found.series.map(\.load) == [3, 0, nil, 1])
    #expect(found.groups(by: \.statement).map { "\($0.key) \(Int($0.load * 3))" } == ["x 3", "y\n\t\\z 1"])
  }
  /// Whenever the history is read, each sample comes either from the seconds or from the minutes.
  @Test(arguments: [3700, 3730, 3900, 9000, 20_000]) func eachSampleIsCountedOnce(now: Int) {
    for second in stride(from: 3480, to: 3700, by: 10) { add(second % 60 == 0 ? ["x", "x", "x"] : [], at: second) }
    if now > 3730 { history.endMinutes(except: []) }
    #expect(profile(3480..<3720, period: 60, now: now).series.map(\.load) == [0.5, 0.5, 0.5, 0.75])
  }
  @Test func aChangedFileIsNotAppendedTo() throws {
    add(["x"], at: 0)
    add(["y"], at: 1)
    let file = try #require(files.first)
    try Data(contentsOf: file).dropLast(2).write(to: file)
    add(["y", "y"], at: 2)
    #expect(profile(0..<3, period: 1, now: 3).series.map(\.load) == [1, nil, 2])
  }
  @Test func damagedFilesAreReadWithoutACrash() throws {
    add(["x"], at: 0, timings: ["quorum": Timing(count: 1, nanoseconds: 5)])
    let file = try #require(files.first)
    let bytes = try Data(contentsOf: file)
    for index in bytes.indices {
      for damage in ["\n", " ", ":", "\t", "\\", "99999999999999999999"] {
        try (bytes[..<index] + Data(damage.utf8) + bytes[(index + 1)...]).write(to: file)
        #expect(profile(0..<3, period: 1, now: 3).series.count == 3)
      }
    }
  }
  @Test func theHistoryIsBounded() {
    for second in 0..<3 { add((0..<600).map { "\(second) \($0) " + String(repeating: "x", count: 4000) }, at: second) }
    let found = profile(0..<3, period: 1, now: 3)
    #expect(found.load == 600 && found.groups(by: \.statement).first?.key == "(other)")
    history.endMinutes(except: [])
    add([], at: 8 * 86_400)
    #expect(files.count == 1)
  }
  @Test func aSlowNodeIsNamedButDoesNotExplainTheCommit() throws {
    var timings = [
      "quorum": Timing(count: 1, nanoseconds: 2_000_000), "commit": Timing(count: 2, nanoseconds: 6_000_000),
    ]
    for (node, time) in [1, 1, 1, 2, 2, 40 as UInt64].enumerated() {
      timings["ack/n\(node)"] = Timing(count: 1, nanoseconds: time * 1_000_000)
      timings["disk/n\(node)"] = Timing(count: 1, nanoseconds: time * 750_000)
    }
    add([], at: 0, timings: timings)
    let commits = try #require(profile(0..<1, period: 1, now: 1).commits)
    #expect([commits.engine, commits.mount, commits.network, commits.disk] == [1, nil, 0.5, 1.5])
    #expect(commits.nodes.filter(\.isSlow).map(\.name) == ["n5"])
  }
  /// The fixture must never be edited.
  @Test func formatOneIsRead() throws {
    let folder = try #require(Bundle.module.url(forResource: "Fixtures", withExtension: nil))
    let old = ActivityHistory(ofClusterIn: folder.path + "/format-1")
    let found = old.profile(of: "shop-1", during: start..<start + 120, period: 60, now: start + 86_400)
    #expect(found.series.map(\.load) == [0.5, 2.5])
    #expect(
      found.groups { "\($0.wait) \($0.client) \($0.statement)" }.map(\.key) == [
        "CPU  SELECT \"a\nb\"", "IO:WALSync 10.0.0.9 COMMIT",
      ])
    #expect(found.commits.map { [$0.engine, $0.mount, $0.network, $0.disk] } == [1.5, 0.5, 0.5, 1.5])
  }
}
