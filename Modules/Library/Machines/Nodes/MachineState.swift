import Borealis

/// What a machine is to a volume; the file `node.json` in its directory.
struct Membership: Hashable, Sendable, Codable {
  /// The active format level.
  var format = 1
  var roster: Roster
  /// Its place among the roster's machines, and the generation that its disk is of.
  var machine: Int
  var generation: Int
  /// Whether its nodes were formatted: from then on they must not be found empty.
  var isFormatted = false

  var isSound: Bool {
    roster.isSound && roster.machines.indices.contains(machine)
      && (0...roster.machines[machine].generation).contains(generation)
  }
  var isRemoved: Bool { roster.machines[machine].state == .removed }
  /// Whether another disk has taken this one's place.
  var isReplaced: Bool { generation < roster.machines[machine].generation }
}

/// What the process of a machine's storage nodes tells all others five times a second.
struct MachineState: Sendable, Codable {
  struct Node: Sendable, Codable {
    var number: UInt32
    /// Nil where it does not run.
    var running: Running?
    var trouble: String?
  }
  struct Running: Sendable, Codable {
    @Defaulted var promisedEpoch: UInt32
    @Defaulted var isFull: Bool
    @Defaulted var pageBytes: UInt64
    @Defaulted var damageFound: UInt64
    @Defaulted var damageRepaired: UInt64
    @Defaulted var messagesMalformed: UInt64
    @Defaulted var segments: [Segment]
    var scrub: ScrubReport?
    var copy: CopyProgress?
    var log: NodeLogPosition?
    var flushes: UInt64?
    var flushNanoseconds: UInt64?
    var diskBytes: UInt64?
    var uncoalescedBytes: UInt64?
    var indexBytes: UInt64?
    var memoryLimitBytes: UInt64?
  }
  struct Segment: Sendable, Codable {
    var group: UInt32
    @Defaulted var scl: UInt64
    @Defaulted var usedBytes: UInt64
  }
  var zone: String
  /// Nil while it is empty.
  var membership: Membership?
  @Defaulted var nodes: [Node] = []
  /// Bytes of its disk, and those that are free; nil where that is not known.
  var totalBytes: UInt64?
  var freeBytes: UInt64?
  /// Whether a writer of the volume is connected.
  @Defaulted var hasWriter = false
  /// Where the hosts listen that it has heard lately.
  @Defaulted var hosts: [String] = []
  var process: ProcessReport?
  var alerts: [StorageAlert]?
  /// The probe of the key that wraps the nodes' data keys, and the failure of its last check.
  var keyProbe: String?
  var keyProblem: String?
}

/// What the process of a machine's storage nodes is asked for.
enum MachineRequest: Sendable, Codable {
  /// An empty machine becomes one of a new volume; one that is not empty stays what it is.
  case assign(Roster, machine: Int)
  /// It keeps what this copy of the roster knows.
  case learn(Roster)
  /// It grants another machine a generation, which it does once for each.
  case grant(volume: String, machine: Int, generation: Int)
  /// It lists the members of the protection groups of its nodes. Release 0.2.0 sends an empty reply.
  case listGroups
  /// It starts a node, or stops it as kill -9 would.
  case run(node: UInt32, isRunning: Bool)
  /// It raises the active format level of its volume. Release 0.2.0 sends an empty reply.
  case raiseFormatLevel(Int, volume: String)
  /// It checks that it has a key, and changes nothing. Release 0.2.0 sends an empty reply.
  case checkKey(VolumeKey)
}

/// Its state afterwards, which is durable.
struct MachineReply: Sendable, Codable {
  /// The configuration of a protection group, as one node has it.
  struct Group: Sendable, Codable {
    var number: UInt32
    var holder: UInt32
    /// The volume epoch of the writer that proposed it, and its membership epoch.
    var proposedBy: UInt32
    var epoch: UInt32
    var members: [UInt32]
  }
  var state: MachineState
  var failure: MachinesError?
  /// The reply to `listGroups`; nil if a node does not run or does not respond.
  var groups: [Group]?
}
