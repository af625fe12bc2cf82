import BorealisCore
import BorealisWire

/// The state of one protection group when a volume is opened.
package struct OpenedGroup: Hashable, Sendable {
  /// The group's members and quorum rules.
  package var configuration: GroupConfiguration
  /// The LSN of the group's last record at or below the VDL.
  package var tail: LSN
  /// SCL of each member, by its index in the configuration.
  package var scls: [LSN]
  /// Creates the state of a group, and pads `scls` with zeros to the number of members.
  package init(configuration: GroupConfiguration, tail: LSN, scls: [LSN]) {
    self.configuration = configuration
    self.tail = tail
    let missing = max(0, configuration.members.count - scls.count)
    self.scls = scls + [LSN](repeating: .zero, count: missing)
  }
}

/// The result of recovery or creation, which contains all the state that the writer needs to issue its first record.
package struct OpenedVolume: Hashable, Sendable {
  /// The volume.
  package var volume: VolumeID
  /// The volume epoch of the new writer.
  package var epoch: VolumeEpoch
  /// The random ID of this recovery or creation, by which nodes distinguish two attempts that were given the same
  /// epoch.
  package var opening: OpeningID
  /// The volume durable LSN; the log is complete up to it, and all records above it are void.
  package var vdl: LSN
  /// The first LSN that the writer may issue, which is above the VDL and all truncation ranges.
  package var nextLSN: LSN
  /// The LSN of the volume's last record that is not void, to which the first new record links back.
  package var lastRecord: LSN
  /// The groups, by number.
  package var groups: [OpenedGroup]
  /// The truncation ranges that the segments store.
  package var truncation: TruncationList
  /// The segments' rules for which records are visible and which old page versions are kept.
  package var retention: Retention
  /// Whether the volume has no records, so that its catalog has yet to be written.
  package var isNew: Bool
  /// The nodes that an operator has declared lost, which a topology may list until their disks are replaced.
  package var lostNodes: [NodeID] = []
  /// Creates a result from its fields.
  package init(
    volume: VolumeID, epoch: VolumeEpoch, vdl: LSN, nextLSN: LSN, lastRecord: LSN, groups: [OpenedGroup],
    truncation: TruncationList, retention: Retention, isNew: Bool, opening: OpeningID = .none
  ) {
    self.volume = volume
    self.opening = opening
    self.epoch = epoch
    self.vdl = vdl
    self.nextLSN = nextLSN
    self.lastRecord = lastRecord
    self.groups = groups
    self.truncation = truncation
    self.retention = retention
    self.isNew = isNew
  }
}
