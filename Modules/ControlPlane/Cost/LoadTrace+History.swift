public import BorealisCapacityScaler
import BorealisClusterModel
import BorealisCore

extension LoadHistory {
  /// Creates the history that a cluster would have after running under the load of a trace.
  ///
  /// List it in a `ClusterConfiguration`, so that predictive scalers do not have to learn for a day after each start.
  /// Only the two weeks before the time at which the cluster runs have an effect.
  public init(_ trace: LoadTrace) {
    self.init()
    for (i, moment) in trace.moments.enumerated() {
      var load = ClusterLoad(
        instances: moment.samples.map { sample in
          var load = InstanceLoad(
            instance: sample.instance, role: sample.role, capacity: .leastRunning, connections: sample.connections)
          (load.processorsUsed, load.memoryWanted) = (sample.processors, sample.memoryWanted)
          return load
        })
      let next = i + 1 < trace.moments.count ? trace.moments[i + 1].time : moment.time
      let gap = next - min(next, moment.time)
      let seconds = gap <= LoadTrace.gapSecondsMax ? max(1, gap) : 1
      for passed in stride(from: 0, to: seconds, by: Int(Self.intervalSeconds)) {
        load.wallClockSeconds = moment.time + passed
        record(load)
      }
    }
  }
}

extension LoadTrace {
  /// Creates a trace with one moment for each five-minute interval of a history, so that it can be saved as `text`.
  ///
  /// All readers appear as one instance. Connections are rounded to whole numbers.
  public init(_ history: LoadHistory) {
    func sample(_ role: InstanceRole, _ level: LoadHistory.Level) -> Sample {
      Sample(
        InstanceIdentifier(role.rawValue), role, processors: level.processors,
        memoryWanted: ByteCount(UInt64(level.memoryBytes)), connections: Int(level.connections.rounded()))
    }
    self.init(
      history.intervals.map { time, demand in
        Moment(time: time, [sample(.writer, demand.writer), sample(.reader, demand.readers)])
      })
  }
}
