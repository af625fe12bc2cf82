import BorealisMetrics
import Foundation
import Testing

/// The start of day 20000.
private let midnight = 20_000 * 86_400

final class MetricHistoryTests {
  private let directory = NSTemporaryDirectory() + "/metrics-\(UUID().uuidString)"
  private var history: MetricHistory { MetricHistory(ofClusterIn: directory) }

  init() throws { try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true) }
  deinit { try? FileManager.default.removeItem(atPath: directory) }

  private func add(
    _ value: Double, at second: Int, to metric: ClusterMetric = .cpuUtilization, of source: MetricSource = .writer("a")
  ) {
    var samples = MetricHistory.Samples()
    samples.add(value, to: metric, of: source, at: midnight + second)
    #expect(history.append(samples))
  }
  /// Returns the second of the day, the sum, the minimum, the maximum and the count of each period.
  private func points(
    of metric: ClusterMetric = .cpuUtilization, in history: MetricHistory? = nil, period: Int = 60,
    from isSelected: (MetricSource) -> Bool = { _ in true }
  ) -> [[Double]] {
    (history ?? self.history).statistics(
      of: metric, during: midnight..<midnight + 20 * 86_400, period: period, from: isSelected
    ).map { time, all in [Double(time - midnight), all.sum, all.minimum, all.maximum, Double(all.count)] }
  }

  @Test func minutesAreCombinedAndGapsHaveNoPoints() {
    for (value, second) in [(10.0, 0), (30, 59), (5, 180), (7, 86_400), (.nan, 240)] { add(value, at: second) }
    #expect(points() == [[0, 40, 10, 30, 2], [180, 5, 5, 5, 1], [86_400, 7, 7, 7, 1]])
    #expect(points(period: 300) == [[0, 45, 5, 30, 3], [86_400, 7, 7, 7, 1]])
  }
  @Test func samplesKeepTheirRole() {
    add(1, at: 0, of: .reader("a"))
    add(2, at: 1, of: .writer("a"))
    #expect(points { $0 == .reader("a") } == [[0, 1, 1, 1, 1]])
    #expect(points { $0.instance == "a" } == [[0, 3, 1, 2, 2]])
  }
  @Test func totalsHaveOneValueInFiveMinutes() {
    for second in [0, 1, 299, 300] { add(2, at: second, to: .volumeWrites, of: .cluster) }
    #expect(points(of: .volumeWrites) == [[0, 6, 6, 6, 1], [300, 2, 2, 2, 1]])
  }
  @Test func aTornWriteLosesOnlyItsMinute() throws {
    for second in [0, 60, 120] { add(1, at: second) }
    let file = URL(filePath: directory + "/metrics/20000.writer.a")
    var bytes = try Data(contentsOf: file)
    bytes[20] ^= 1
    try bytes.dropLast(100).write(to: file)
    #expect(points() == [[60, 1, 1, 1, 1]])
    for second in [0, 120] { add(2, at: second) }
    #expect(points() == [[0, 2, 2, 2, 1], [60, 1, 1, 1, 1], [120, 2, 2, 2, 1]])
  }
  @Test func aFailedWriteIsReported() {
    var samples = MetricHistory.Samples()
    samples.add(1, to: .volumeBytes, of: .cluster, at: midnight)
    #expect(!MetricHistory(ofClusterIn: directory + "/missing").append(samples))
  }
  @Test func theHistoryIsBounded() throws {
    for day in [0, 1, 16] { add(1, at: day * 86_400) }
    #expect(points().map(\.[0]) == [86_400, 16 * 86_400])
    for number in 0..<520 { add(1, at: 16 * 86_400, of: .reader("r\(number)")) }
    #expect(try FileManager.default.contentsOfDirectory(atPath: directory + "/metrics").count == 512)
  }
  @Test func aSlotHoldsAllMetricsOfASource() {
    let metrics = ClusterMetric.allCases.filter { $0.scope == .instance }
    for metric in metrics { add(1, at: 0, to: metric) }
    #expect(history.metrics(during: midnight..<midnight + 1) == [.writer("a"): Set(metrics)])
  }
  /// The fixture must never be edited; it also holds a metric that no release knows.
  @Test func formatOneIsRead() throws {
    let folder = try #require(Bundle.module.url(forResource: "Fixtures", withExtension: nil))
    let old = MetricHistory(ofClusterIn: folder.path + "/format-1")
    #expect(points(in: old) == [[0, 30, 10, 20, 2], [120, 5, 5, 5, 1]])
    #expect(
      old.metrics(during: midnight..<midnight + 86_400) == [
        .writer("shop-1"): [.cpuUtilization, .commitThroughput], .reader("shop-2"): [.replicaLag],
        .cluster: [.volumeBytes],
      ])
  }
  @Test func restartedCountersMakeNoSpikes() {
    var rises = CounterRises<String>()
    let readings: [(value: UInt64, life: UInt64)] = [(1000, 1), (1010, 1), (0, 1), (1011, 1), (3, 2), (5, 2)]
    #expect(readings.map { rises.rise(of: "commits", to: $0.value, life: $0.life) } == [nil, 10, 0, 1, 3, 2])
  }
  @Test func theManualListsEachMetric() throws {
    let page = URL(filePath: #filePath).appending(path: "../../../../Documentation/Reference/Metrics.md").standardized
    let text = try String(contentsOf: page, encoding: .utf8)
    for metric in ClusterMetric.allCases {
      let names = "`\(metric.name)` | \(metric.unit.rawValue) | `\(metric.prometheus.name)`"
      #expect(text.contains("| \(names) | \(metric.scope) | \(metric.summary) |"))
    }
  }
}
