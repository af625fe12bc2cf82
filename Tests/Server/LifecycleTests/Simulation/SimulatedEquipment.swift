#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisSystem

  @testable import BorealisLifecycle

  /// What can differ between simulated machines, besides their options.
  struct Equipment: Equatable {
    /// How far the wall clock is ahead, in milliseconds.
    var clockOffset: Int64 = 0
    /// Whether the shared backup destination is mounted; otherwise its path leads to the machine's own disk.
    var hasShare = true
    var hasEngine = true
    /// Whether the installed server fails to start, for a reason that no report shows in advance.
    var hasBrokenServer = false
    var hasRightKey = true
    var hasExpiringCertificate = false
  }

  /// A directory that is used as a backup destination.
  final class SimulatedDestination {
    let sink = InMemoryBackupSink()
    var marks: [DestinationMark] = []
  }

  extension SimulatedMachine {
    /// What the path of the backup destination leads to.
    var destination: SimulatedDestination { equipment.hasShare ? world.share : mountPoint }
    var startsServers: Bool { equipment.hasEngine && !equipment.hasBrokenServer }
    func sees(_ marks: [DestinationMark]) -> Bool { marks.allSatisfy(destination.marks.contains) }
  }

  extension SimulatedProcess {
    func marks(in destination: String) throws -> [String] {
      try useDestination()
      return own.destination.marks.filter { $0.destination == destination }.map(\.name)
    }
    func add(_ mark: DestinationMark) throws {
      try useDestination()
      own.destination.marks.append(mark)
    }
    func requireMarks(_ marks: @escaping @Sendable () -> [DestinationMark]) { requiredMarks = marks }

    func installedEngines() -> [MachineFacts.Engine] {
      own.equipment.hasEngine ? [.init(name: "postgresql", series: "15", version: "15.20")] : []
    }
    func fingerprint(ofKey reference: String) throws -> String? {
      _ = try world.keys.wrap(with: reference)
      return own.equipment.hasRightKey ? "right" : own.name
    }
    func expiry(ofBundle path: String) -> Int64? {
      own.equipment.hasExpiringCertificate ? 1_800_086_400 : 2_000_000_000
    }
  }
#endif
