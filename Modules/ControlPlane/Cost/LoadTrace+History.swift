public import BorealisCapacityScaler
import BorealisClusterModel
import BorealisCore

extension LoadHistory {
  /// Creates the load history that a cluster would have after running under the load that `trace` has recorded.
  ///
  /// Add the history to a `ClusterConfiguration`, so that predictive scalers can forecast immediately, instead of first
  /// recording a day of load. The cluster ignores load that is more than two weeks old.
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
      // A moment's load lasts until the next moment, unless the gap is so long that the cluster counts as stopped.
      let seconds = gap <= LoadTrace.gapSecondsMax ? max(1, gap) : 1
      for passed in stride(from: 0, to: seconds, by: Int(Self.intervalSeconds)) {
        load.wallClockSeconds = moment.time + passed
        record(load)
      }
    }
  }
}

extension LoadTrace {
  /// Creates a trace with one entry for each five-minute interval of a load history, so that it can be saved as `text`.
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
