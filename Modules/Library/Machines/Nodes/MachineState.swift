import Borealis
import Foundation

/// A storage machine's identity within a volume, which is stored in `node.json` in its directory.
struct Membership: Hashable, Sendable, Codable {
  /// The format level that the volume currently uses.
  var format = 1
  var roster: Roster
  /// The machine's index in the roster, and the generation of this disk, which increases with each replacement.
  var machine: Int
  var generation: Int
  /// Whether the nodes have been formatted, after which an empty node directory means data loss.
  var isFormatted = false

  var isValid: Bool {
    roster.isValid && roster.machines.indices.contains(machine)
      && (0...roster.machines[machine].generation).contains(generation)
  }
  var isRemoved: Bool { roster.machines[machine].state == .removed }
  /// Whether this disk has been replaced by one of a later generation.
  var isReplaced: Bool { generation < roster.machines[machine].generation }
}

/// The report that a storage machine broadcasts to all connected processes, by default five times a second.
struct MachineState: Equatable, Sendable, Codable {
  struct Node: Equatable, Sendable, Codable {
    var number: UInt32
    /// The node's statistics, or nil if it is not running.
    var running: Running?
    /// Why the node could not be started; the property cannot be renamed, because earlier releases use its name as a
    /// JSON key.
    var trouble: String?
  }
  struct Running: Equatable, Sendable, Codable {
    var promisedEpoch: UInt32
    var isFull: Bool
    var pageBytes: UInt64
    var damageFound: UInt64
    var damageRepaired: UInt64
    /// Nil from release 0.2.0, whose report has to stay decodable; see `ObsoleteProcess`.
    var messagesMalformed: UInt64?
    var segments: [Segment]
    var scrub: ScrubReport?
    var copy: CopyProgress?
    var log: NodeLogPosition?
    var flushes: UInt64?
    var flushNanoseconds: UInt64?
    var diskBytes: UInt64?
    var uncoalescedBytes: UInt64?
    var indexBytes: UInt64?
    var memoryLimitBytes: UInt64?
    /// The encoded configuration of the node's first protection group; nil from a spare or from an earlier release.
    var firstGroup: Data?
  }
  struct Segment: Equatable, Sendable, Codable {
    var group: UInt32
    var scl: UInt64
    var usedBytes: UInt64
  }
  var zone: String
  /// Nil until the machine has been assigned to a volume.
  var membership: Membership?
  var nodes: [Node] = []
  /// The size of the disk and its free space, or nil if they are unknown.
  var totalBytes: UInt64?
  var freeBytes: UInt64?
  /// Whether nodes are running, but their storage backend does not measure free space.
  var isUnmeasurable: Bool { freeBytes == nil && nodes.contains { $0.running != nil } }
  /// Whether a writer of the volume is connected.
  var hasWriter = false
  /// The listening addresses of the hosts that have recently reported to this machine.
  var hosts: [String] = []
  var process: ProcessReport?
  var alerts: [StorageAlert]?
  /// A value that identifies the user's key, with which the nodes' data keys are wrapped; nil without encryption.
  ///
  /// `keyProblem` says why the last check or rotation of that key failed.
  var keyProbe: String?
  var keyProblem: String?
  /// The alignment that direct writes need on the disk, or nil if it is unknown.
  var sectorBytes: UInt64?

  /// Returns whether only the progress of the scrub and at most a thousandth of the free space have changed.
  ///
  /// Both change even while the volume is idle, and each changed report has to be encoded and decoded again.
  func differsOnlyInEstimates(from old: MachineState) -> Bool {
    var own: MachineState = self
    if let free = freeBytes, let before = old.freeBytes, max(free, before) - min(free, before) <= free / 1000 {
      own.freeBytes = before
    }
    for (index, node) in zip(nodes.indices, old.nodes) {
      own.nodes[index].running?.scrub?.percent = node.running?.scrub?.percent ?? 0
      own.nodes[index].running?.scrub?.ageSeconds = node.running?.scrub?.ageSeconds
    }
    return own == old
  }
}

/// A request to the process that runs a machine's storage nodes.
enum MachineRequest: Sendable, Codable {
  /// Assigns an empty machine to a new volume.
  ///
  /// A machine that already belongs to a volume is unchanged.
  case assign(Roster, machine: Int)
  /// Merges this roster into the machine's own copy.
  case learn(Roster)
  /// Grants a generation to the replacement disk of another machine.
  ///
  /// The receiver grants each generation only once, so that no two disks get the same node IDs.
  case grant(volume: String, machine: Int, generation: Int)
  /// Lists the group configurations of the machine's nodes.
  case listGroups
  /// Starts a node, or stops it as `kill -9` would.
  case run(node: UInt32, isRunning: Bool)
  /// Raises the active format level of the volume.
  case raiseFormatLevel(Int, volume: String)
  /// Checks that the machine can use an encryption key, and changes nothing.
  case checkKey(VolumeKey)
  /// Asks for the state of a node's scrubber, and first starts a fast scrub if `starts` is set.
  case scrub(node: UInt32, starts: Bool)
}

/// The reply to a `MachineRequest`, with the machine's state after the change has become durable.
struct MachineReply: Sendable, Codable {
  /// The configuration of a protection group, as one node has it.
  struct Group: Sendable, Codable {
    var number: UInt32
    var holder: UInt32
    /// The volume epoch of the writer that proposed the configuration; `epoch` is its membership epoch.
    var proposedBy: UInt32
    var epoch: UInt32
    var members: [UInt32]
  }
  var state: MachineState
  var failure: MachinesError?
  /// The reply to `listGroups`; nil if a node does not run or does not respond.
  var groups: [Group]?
  /// The reply to `scrub`; nil if the node does not run or does not respond.
  var scrub: ScrubReport?
}
