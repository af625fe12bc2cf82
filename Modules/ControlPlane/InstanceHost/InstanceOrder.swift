import BorealisArchive
import BorealisBackup
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisVolume

/// What an instance is to be.
package struct InstanceOrder: Hashable, Sendable {
  /// What it does with the volume.
  package enum Duty: Hashable, Sendable {
    /// It writes the volume that its host has taken at this epoch.
    case write(VolumeEpoch)
    /// It follows the writer of this epoch, whose engine listens at `writer`, and shows at least `upTo` from the start.
    case follow(VolumeEpoch, upTo: LSN, writer: EngineAddress?)
  }
  /// Counted up by the cluster, which may withdraw the order by it.
  package let number: UInt64
  package let instance: InstanceIdentifier
  package let zone: ZoneID
  package let capacity: InstanceCapacity
  package let bounds: ClosedRange<InstanceCapacity>
  package let duty: Duty

  package init(
    number: UInt64, instance: InstanceIdentifier, zone: ZoneID, capacity: InstanceCapacity,
    bounds: ClosedRange<InstanceCapacity>, duty: Duty
  ) {
    self.bounds = bounds
    (self.number, self.instance, self.zone, self.capacity, self.duty) = (number, instance, zone, capacity, duty)
  }
}

/// How a host comes by the volume for a writer.
package enum VolumeTaking: Sendable {
  case open
  case openOrCreate
  /// It is created, and shows a state of some backup.
  case create(from: VolumeOrigin)
  /// It is opened, and shows an earlier state of its own from then on.
  case backtrack(to: VolumeOrigin)
}

/// What came of taking the volume.
package struct TakenVolume: Sendable {
  package let epoch: VolumeEpoch
  /// After a backtrack, the position in the backup that the volume has left.
  package var left: ArchivePosition?
}

/// One engine of an instance, from its start to its end.
///
/// An instance that is started again has another run.
package struct InstanceRun: Hashable, Sendable {
  package let instance: InstanceIdentifier
  /// The number of the order that started it.
  package let number: UInt64
}

extension InstanceRun {
  /// A run that no host knows.
  package init(unstarted instance: InstanceIdentifier) { self.init(instance: instance, number: 0) }
}

/// What a running engine can be told to do; `EngineInstance` has a method for each.
package enum InstanceStep: Hashable, Sendable {
  case prepareHandover
  case drain(milliseconds: UInt64)
  case finishHandover(milliseconds: UInt64)
  /// Its page cache gets that size, too.
  case resize(InstanceCapacity, within: ClosedRange<InstanceCapacity>)
  /// It ends in good order, and its host forgets it.
  case stop
}

/// Why an order was not carried out.
package enum InstanceError: Error, Sendable {
  /// The volume could not be opened or followed; the engine is as it was.
  case volume(VolumeError)
  /// The backup that the volume was to be taken back in, or made from, has failed; the volume is closed and as it was.
  case backup(BackupError)
  /// The cluster withdrew the order before the engine heard of it.
  case withdrawn
  /// The engine failed at it, and has to be started anew.
  case engine(EngineError)
}
