import BorealisComputeEngine
import BorealisSystem
import BorealisVolume

/// The active sessions of a cluster for each second of the last 3 hours and each minute of the last 7 days.
///
/// The history is in the folder `activity` of the cluster's directory. One process writes it while any others read it.
/// All methods block. Times are seconds since the Unix epoch.
package struct ActivityHistory: Sendable {
  /// How long the samples of single seconds are kept.
  package static let secondsRetention = 3 * 3600
  package static let retention = 7 * 86_400
  /// The total size of the files beyond which the oldest are removed, even if their retention has not ended.
  private static let bytesMax = 256 << 20

  private let folder: String
  private var writers: [String: ActivityFile.Writer] = [:]
  /// For each instance, the sum of the samples of the current minute, which is written when the minute ends.
  private var minutes: [String: ActivityRecord] = [:]

  package init(ofClusterIn directory: String) { folder = directory + "/activity" }

  // MARK: Writing

  /// Stores one sample, which lists the sessions that are active at `time`, and returns whether it was written.
  ///
  /// The caller must have removed the literals from the statements, because the literals may be confidential. `timings`
  /// has the time spent in each phase of committing since the previous sample.
  package mutating func append(
    _ sessions: [ActiveSession], timings: [String: Timing], of instance: String, at time: Int
  )
    -> Bool
  {
    guard time >= 0, !instance.contains("/") else { return false }
    let counts = Dictionary(sessions.map { ($0, 1) }, uniquingKeysWith: +)
    let hasWrittenMinute = minutes[instance]?.time == time / 60 * 60 || endMinute(of: instance)
    var minute = minutes.removeValue(forKey: instance) ?? ActivityRecord(time: time / 60 * 60)
    minute.samples += 1
    minute.sessions.merge(counts, uniquingKeysWith: +)
    for (name, timing) in timings { minute.timings[name, default: Timing()] += timing }
    minutes[instance] = minute
    let record = ActivityRecord(time: time, samples: 1, sessions: counts, timings: timings)
    return write(record, period: 1, of: instance) && hasWrittenMinute
  }
  /// Writes the incomplete minutes of the instances that are no longer sampled.
  package mutating func endMinutes(except sampled: Set<String>) {
    for instance in minutes.keys where !sampled.contains(instance) { _ = endMinute(of: instance) }
  }
  private mutating func endMinute(of instance: String) -> Bool {
    minutes.removeValue(forKey: instance).map { write($0, period: 60, of: instance) } ?? true
  }
  private mutating func write(_ record: ActivityRecord, period: Int, of instance: String) -> Bool {
    let (key, hour) = ("\(period).\(instance)", record.time / 3600)
    // Appending fails if another process has removed or changed the file, in which case a new file is started.
    if writers[key]?.file.hour == hour, writers[key]?.append(record, in: folder) == true { return true }
    removeExpiredFiles(at: record.time)
    var writer = ActivityFile.Writer(ActivityFile(hour: hour, period: period, instance: instance))
    let isWritten = writer.append(record, in: folder)
    writers = writers.filter { $0.value.file.hour == hour }
    writers[key] = isWritten ? writer : nil
    return isWritten
  }
  private func removeExpiredFiles(at time: Int) {
    mkdir(folder, 0o700)
    var (bytes, status) = (0, stat())
    for file in ActivityFile.all(in: folder).sorted(by: { $0.hour > $1.hour }) {
      let (path, retention) = (folder + "/" + file.name, file.period == 1 ? Self.secondsRetention : Self.retention)
      if lstat(path, &status) == 0 { bytes += max(4096, Int(status.st_size)) }
      if (file.hour + 1) * 3600 < time - retention || bytes > Self.bytesMax { unlink(path) }
    }
  }

  // MARK: Reading

  /// The instances that have samples.
  package var instances: [String] { Set(ActivityFile.all(in: folder).map(\.instance)).sorted() }

  /// Returns the samples of an instance during `times`, grouped into intervals of `period` seconds.
  ///
  /// Samples older than `secondsRetention` exist only as sums for each minute. For those, the result is exact only if
  /// `times` and `period` consist of whole minutes.
  package func profile(of instance: String, during times: Range<Int>, period: Int, now: Int) -> LoadProfile {
    var profile = LoadProfile(times: times, period: max(1, period))
    let isInMinutes = times.lowerBound % 60 == 0 && (period % 60 == 0 || period >= times.count)
    // Times from `boundary` on are read from the per-second files. Even in a query by minutes, those times include the
    // last two minutes, whose per-minute records may not have been written yet.
    let recent = isInMinutes ? min(now / 60 - 2, times.upperBound / 60) * 60 : .min
    let boundary = min(times.upperBound, max(times.lowerBound, recent, (now - Self.secondsRetention) / 60 * 60))
    for file in ActivityFile.all(in: folder) where file.instance == instance {
      file.read(
        file.period == 1 ? boundary..<times.upperBound : times.lowerBound..<boundary, in: folder, into: &profile)
    }
    return profile
  }
}
