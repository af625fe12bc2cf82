import Borealis
import BorealisClusterDirectory
import BorealisMetrics
import BorealisSQLShell
import BorealisSystem
import BorealisVolume

/// Samples the active sessions and commit timings of a cluster's instances, and logs slow or failed SQLite statements.
///
/// The instances are sampled in separate tasks, so an unresponsive instance does not delay the others. An instance is
/// skipped while its previous sample is still in progress.
final class ActivitySampler: Sendable {
  private struct State {
    var history: ActivityHistory
    /// The writer's cumulative timings at its last sample; `run` changes when the writer restarts.
    var totals: (run: UInt64, timings: [String: Timing])?
    var isFailing = false
  }
  /// The active sessions of an instance, and how many of them are not waiting.
  typealias Load = (all: Int, cpu: Int)
  private static let logBytesMax = 8 << 20

  private let directory: String
  private let logFolder: String
  private let secrets: SecretFolder
  private let syntax: StatementDigest.Syntax
  private let slowQueryTime: Duration
  /// This lock is held during file I/O, so it must not be taken on Swift's cooperative pool.
  private let state: Guarded<State>
  private let pending = Guarded<(sampled: Set<String>, inProgress: Set<String>, loads: [String: Load])>(([], [], [:]))

  init(_ file: ClusterFile, in directory: String, slowQueryTime: Duration) {
    self.directory = directory
    self.slowQueryTime = slowQueryTime
    logFolder = file.serverFolder(in: directory)
    secrets = file.secretFolder(in: directory)
    let dialect = file.engineKind.dialect
    syntax = dialect == .postgresql ? .postgreSQL : dialect == .mysql ? .mySQL : .sqlite
    state = Guarded(State(history: ActivityHistory(ofClusterIn: directory)))
  }

  /// Starts a sample of each running instance, and returns the results that have arrived since the previous call.
  func sample(_ reading: ClusterReading, of cluster: Cluster, at time: Int) -> [String: Load] {
    let running = reading.instances.filter { !$0.isPaused }
    let names = Set(running.map(\.name))
    let (hasLeft, busy, loads) = pending.withLock { pending in
      defer { pending = (names, pending.inProgress.union(names), [:]) }
      return (!pending.sampled.isSubset(of: names), pending.inProgress, pending.loads)
    }
    if hasLeft { Task { await finish(except: names) } }
    for instance in running where !busy.contains(instance.name) {
      Task {
        let load = await sample(instance, reading, of: cluster, at: time)
        pending.withLock {
          $0.inProgress.remove(instance.name)
          $0.loads[instance.name] = load
        }
      }
    }
    return loads
  }
  /// Writes the buffered history of all instances except those in `sampled`.
  func finish(except sampled: Set<String> = []) async {
    await onThread { self.state.withLock { $0.history.endMinutes(except: sampled) } }
  }

  private func sample(_ instance: ClusterReading.Instance, _ reading: ClusterReading, of cluster: Cluster, at time: Int)
    async -> Load?
  {
    guard let activity = await instance.engine?.activity(slowQueryTime: slowQueryTime) else { return nil }
    let totals = instance.isWriter ? Self.totals(instance, activity, reading, await cluster.nodeTimings) : nil
    await onThread { self.store(activity, totals: totals, of: instance, at: time) }
    return (activity.sessions.count, activity.sessions.count { $0.waitType == ActiveSession.cpu })
  }
  private static func totals(
    _ writer: ClusterReading.Instance, _ activity: EngineActivity, _ reading: ClusterReading,
    _ nodes: [String: (acknowledgements: Timing, flushes: Timing)]
  ) -> [String: Timing] {
    typealias Name = CommitBreakdown.Name
    var totals = [
      Name.commit: Timing(count: writer.statistics.commits, nanoseconds: writer.statistics.commitNanoseconds)
    ]
    totals[Name.mount] = activity.flushes.map { Timing(count: $0.count, nanoseconds: $0.nanoseconds) }
    totals[Name.quorum] = reading.volume.map {
      Timing(count: $0.statistics.quorums, nanoseconds: $0.statistics.quorumNanoseconds)
    }
    for (name, node) in nodes {
      totals[Name.acknowledgement(of: name)] = node.acknowledgements
      totals[Name.disk(of: name)] = node.flushes
    }
    return totals
  }

  private func store(
    _ activity: EngineActivity, totals: [String: Timing]?, of instance: ClusterReading.Instance, at time: Int
  ) {
    var digests: [String: String] = [:]
    let sessions = activity.sessions.map { found in
      var session = found
      session.statement = digests[found.statement] ?? StatementDigest.text(of: found.statement, syntax)
      digests[found.statement] = session.statement
      if session.waitType == ActiveSession.cpu { session.waitEvent = ActiveSession.cpu }
      return session
    }
    writeLog(activity, of: instance.name)
    state.withLock { state in
      var timings: [String: Timing] = [:]
      if let totals {
        timings = Self.increments(
          from: state.totals?.run == instance.run ? state.totals?.timings ?? [:] : [:], to: totals)
        state.totals = (instance.run, totals)
      }
      // A server engine does not report the duration of its commits, so the duration is estimated. Samples are a second
      // apart, so each session that is seen committing counts as one second of commit time.
      if let committing = activity.committingSessions, committing > 0 || !timings.isEmpty {
        let commits = timings[CommitBreakdown.Name.commit]?.count ?? 0
        let writing = sessions.count { $0.wait.lowercased() == "io:walwrite" }
        for (name, sessions) in [(CommitBreakdown.Name.commit, committing), (CommitBreakdown.Name.logWrite, writing)] {
          timings[name] = Timing(count: commits, nanoseconds: UInt64(sessions) * 1_000_000_000)
        }
      }
      let isWritten = state.history.append(sessions, timings: timings, of: instance.name, at: time)
      if !isWritten, !state.isFailing {
        LineWriter.errors.add("warning: cannot write to \(directory)/activity, so Performance Insights has a gap")
      }
      state.isFailing = !isWritten
    }
  }
  /// Returns the increase of each total, except for totals that are new, are unchanged or have been reset.
  private static func increments(from old: [String: Timing], to new: [String: Timing]) -> [String: Timing] {
    var increments: [String: Timing] = [:]
    for (name, now) in new {
      guard let before = old[name], now.count > before.count, now.nanoseconds >= before.nanoseconds else { continue }
      increments[name] = Timing(count: now.count - before.count, nanoseconds: now.nanoseconds - before.nanoseconds)
    }
    return increments
  }

  /// Appends the slow and failed statements to the instance's log file.
  ///
  /// As in PostgreSQL's log, each continuation line of an entry begins with a tab.
  private func writeLog(_ activity: EngineActivity, of instance: String) {
    guard let last = activity.log.last else { return }
    var lines = activity.log.map { entry in
      let what =
        entry.error.map { "ERROR:  \($0)" } ?? "LOG:  duration: \(fixed(Double(entry.nanoseconds) / 1e6, 3)) ms"
      let parts = "\(what)  statement: \(entry.statement)".split(whereSeparator: \.isNewline)
      return "\(utc(entry.time)) " + parts.joined(separator: "\n\t")
    }
    if activity.omittedStatements > 0 {
      lines.append("\(utc(last.time)) WARNING:  \(activity.omittedStatements) further statements were not logged")
    }
    let folder = "\(logFolder)/\(instance)"
    for path in [Files.parent(of: logFolder), logFolder, folder] { mkdir(path, 0o700) }
    secrets.append(lines.joined(separator: "\n"), to: folder + "/log", bytesMax: Self.logBytesMax)
  }
}
