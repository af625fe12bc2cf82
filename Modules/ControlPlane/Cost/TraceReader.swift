import BorealisClusterModel
import BorealisCore
import BorealisParsing

/// Parses the CSV text of a `LoadTrace`, which is a cluster's load over time.
///
/// Each line is a *sample* of one instance. The samples with the same time form a *moment*.
struct TraceReader {
  /// The maximum number of lines, such as a title, that may precede the header.
  private static let titleLinesMax = 10
  /// The largest accepted median interval between samples, in seconds.
  ///
  /// It is one day, which has 25 hours at the end of daylight saving time.
  private static let intervalMax: UInt64 = 25 * 3600

  private var table: TraceTable?
  private var byTime: [UInt64: LoadTrace.Moment] = [:]
  private var number = 0
  private var titleLines: [Int] = []
  private var (samples, repeated) = (0, 0)
  /// Whether Borealis wrote the trace, so that each gap in it is a time when the cluster did not run.
  private var isRecorded = false

  /// Reads the next line.
  mutating func read(_ line: String) throws(LoadTraceError) {
    number += 1
    if line.hasPrefix("#") || line.hasPrefix("\"#") || line.hasPrefix("sep=") {
      guard let found = line.firstRange(of: LoadTrace.mark) else { return }
      guard Int(line[found.upperBound...].prefix(while: \.isNumber)) == 1 else {
        throw LoadTraceError(line: number, reason: "this version reads only format 1 of load traces; upgrade Borealis")
      }
      return isRecorded = true
    }
    guard line.utf8.contains(where: { !",; \t\"".utf8.contains($0) }) else { return }
    guard let moment = try table?.moment(line, number) else {
      table = TraceTable(header: line)
      if table == nil { titleLines.append(number) }
      if titleLines.count > Self.titleLinesMax { throw missingHeader }
      return
    }
    samples += 1
    guard var known = byTime.removeValue(forKey: moment.time) else { return byTime[moment.time] = moment }
    // An instance can have two lines with the same time if the clock was set back; the later line is used.
    let others = known.samples.filter { $0.instance != moment.samples[0].instance }
    repeated += known.samples.count - others.count
    known.samples = others + moment.samples
    guard known.samples.count <= 16 else {
      throw LoadTraceError(
        line: number, reason: "more than 16 instances have the same time, but a cluster has at most 16")
    }
    (known.storage, known.backup) = (max(known.storage, moment.storage), max(known.backup, moment.backup))
    byTime[moment.time] = known
  }

  /// Returns the moments in order, and adds a note for each assumption that the user should check.
  func finish(notes: inout [String]) throws(LoadTraceError) -> [LoadTrace.Moment] {
    if table == nil, !titleLines.isEmpty { throw missingHeader }
    guard let table, !byTime.isEmpty else {
      throw LoadTraceError(
        line: max(1, number), reason: "the trace is empty; it needs a header line and one line for each measurement")
    }
    var moments = byTime.values.sorted { $0.time < $1.time }
    // Spreadsheets store a time as a number of days since 1900. This range covers the years 2000 to 2099.
    if let line = table.firstFractionalTime, moments.allSatisfy({ (36_526..<73_051).contains($0.time) }) {
      throw LoadTraceError(
        line: line, reason: "the times look like a spreadsheet's day numbers; format the column as date and time")
    }
    notes += table.notes
    if let last = titleLines.last { notes.append("the text above the header, up to line \(last), was skipped") }
    if repeated * 10 > samples {
      notes.append(
        "\(repeated) of \(samples) lines have the same second and instance as another line, and only the last one "
          + "counts; check that the times were not rounded, and that each instance has a name")
    }
    let intervals = zip(moments, moments.dropFirst()).map { $1.time - $0.time }.sorted()
    let usual = isRecorded || intervals.isEmpty ? 0 : intervals[(intervals.count - 1) / 2]
    guard usual <= Self.intervalMax else {
      throw LoadTraceError(
        line: number, reason: "most samples are \(duration(Double(usual))) apart; a trace needs at least one a day")
    }
    let longest = max(LoadTrace.gapSecondsMax, usual + usual / 2)
    if let first = intervals.firstIndex(where: { $0 > longest }) {
      let count = intervals.count - first
      notes.append(
        "the cluster is taken to be stopped during \(count) gap\(count == 1 ? "" : "s") of more than "
          + "\(duration(Double(longest))) between samples")
    }
    if longest > LoadTrace.gapSecondsMax { moments = Self.filled(moments, usual: usual, longest: longest) }
    if let first = moments.first, let last = moments.last, last.time - first.time < 23 * 3600 {
      notes.append("the trace covers less than a day, so its monthly cost may be far from the real one")
    }
    return moments
  }

  private var missingHeader: LoadTraceError {
    LoadTraceError(
      line: titleLines.first ?? 1,
      reason: "the column 'time' or 'processors' is missing; start with a header line such as 'time,processors'")
  }

  /// Repeats each moment of a sparse trace until the next one.
  ///
  /// A forecast treats an interval above `LoadTrace.gapSecondsMax` as a stop of the cluster. The repetitions divide
  /// each interval of up to `longest` into shorter ones, so that it does not count as a stop. Before a longer interval
  /// and at the end of the trace, a moment is repeated only for `usual`, the median interval.
  private static func filled(_ moments: [LoadTrace.Moment], usual: UInt64, longest: UInt64) -> [LoadTrace.Moment] {
    moments.indices.flatMap { index -> [LoadTrace.Moment] in
      let gap = index + 1 < moments.count ? moments[index + 1].time - moments[index].time : .max
      let length = gap <= longest ? gap : usual
      let count = (length + LoadTrace.gapSecondsMax - 1) / LoadTrace.gapSecondsMax
      return (0..<count).map { step in
        var moment = moments[index]
        moment.time += length * step / count
        return moment
      }
    }
  }
}
