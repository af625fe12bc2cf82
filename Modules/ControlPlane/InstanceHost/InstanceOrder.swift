import BorealisArchive
import BorealisBackup
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisVolume

/// A command from the cluster to its `InstanceHost` to run an instance with a given role and capacity.
///
/// The `InstanceHost` is the object that opens the volume and runs the engines. In this file, "host" means that object.
package struct InstanceOrder: Hashable, Sendable {
  /// How the instance uses the volume.
  package enum Duty: Hashable, Sendable {
    /// The instance writes to the volume that its host has opened in this epoch.
    case write(VolumeEpoch)
    /// The instance is a reader of the writer that has this epoch and listens at `writer`.
    ///
    /// It accepts connections once it has applied the stream up to `upTo`.
    case follow(VolumeEpoch, upTo: LSN, writer: EngineAddress?)
  }
  /// A sequence number with which the cluster can withdraw the order.
  package let number: UInt64
  package let instance: InstanceIdentifier
  package let zone: ZoneID
  package let capacity: InstanceCapacity
  /// The range within which the capacity may later be scaled.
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

/// How an `InstanceHost` opens or creates the volume for a writer.
package enum VolumeOpenMode: Sendable {
  case open
  case openOrCreate
  /// Creates the volume from a point in a backup.
  case create(from: VolumeOrigin)
  /// Opens the volume, and backtracks it to a point in its own backup.
  case backtrack(to: VolumeOrigin)
}

/// The result of opening the volume for a writer.
package struct VolumeOpenResult: Sendable {
  package let epoch: VolumeEpoch
  /// The archive position that the volume had just before it was backtracked, or nil if it was not backtracked.
  package var left: ArchivePosition?
}

/// Identifies one run of an instance's engine, from its start to its termination.
///
/// A restarted instance has a new run.
package struct InstanceRun: Hashable, Sendable {
  package let instance: InstanceIdentifier
  /// The number of the order that started it.
  package let number: UInt64
}

extension InstanceRun {
  /// Creates a placeholder for an instance that has never started, which matches no real run.
  package init(unstarted instance: InstanceIdentifier) { self.init(instance: instance, number: 0) }
}

/// An operation on a running engine; `EngineInstance` has a method for each case.
///
/// In these names, "handover" means a planned failover.
package enum InstanceStep: Hashable, Sendable {
  case prepareHandover
  case drain(milliseconds: UInt64)
  case finishHandover(milliseconds: UInt64)
  /// Resizes the engine and its page cache.
  case resize(InstanceCapacity, within: ClosedRange<InstanceCapacity>)
  /// Stops the engine gracefully, and removes the run from its host.
  case stop
}

/// Why an order was not carried out.
package enum InstanceError: Error, Sendable {
  /// The volume could not be opened or followed; the engine is unchanged.
  case volume(VolumeError)
  /// The backup for a backtrack or a restore has failed; the volume is closed and unchanged.
  case backup(BackupError)
  /// The cluster withdrew the order before it reached the engine.
  case withdrawn
  /// The engine has failed, and has to be restarted.
  case engine(EngineError)
}
