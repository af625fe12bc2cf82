/// A deliberate bug in the service, which a test enables to prove that the simulator detects it.
enum ServiceBug: CaseIterable, Sendable {
  /// The leader answers a request that changes no cluster before any machine has stored it.
  case answerBeforeCommit
  /// An agent deletes a volume that its orders do not mention, such as that of a paused cluster.
  case deleteClosedVolume
  /// The machines are not told the mark of the backup destination.
  case ignoreMarks
  /// The status does not report what the machines do not share.
  case hideDifferences
  /// An instance is placed on a machine that lacks its engine or its key.
  case ignoreAbilities
  /// An instance that cannot start stays on its machine.
  case keepFailingHost
  /// Backups expire by the leader's clock alone.
  case trustOwnClock
  /// A host keeps answering as the writer after its writer lease has expired.
  case serveWithoutLease
  /// A host stops its database server when its writer lease expires.
  case stopWriterWithoutLease
  /// A host closes the connections to its writer as soon as its writer lease expires.
  case disconnectWithoutLease
  /// A host soon takes the writer back from a host that it cannot reach.
  case takeWriterBack
  /// A restore uses the directory that the leader also updates while it observes the cluster.
  case restoreIntoView
  /// A new leader and each change of the catalog wait for the backup destination.
  case awaitDestination
  /// An agent keeps the zone of its file, although the catalog records another one.
  case keepWrongZone
  /// A leader starts a new service in a backup directory that no other machine sees.
  case trustMountPoint
  /// A leader gives up if the only catalog replica is from before a rebuild.
  case keepOutdatedReplica
  /// An agent does not report that it cannot write to its disk.
  case ignoreBrokenDisk
  /// A leader stays although its machine cannot write, or reaches fewer machines than another one.
  case keepUnfitLeader
  /// The leader takes a machine for lost although an overload explains its silence.
  case ignoreOverload
  /// The status does not report that two machines cannot reach each other.
  case hideBrokenLink
  /// A restore fails permanently because of a fault of a machine or of the backup destination.
  case giveUpDuringFault
  /// Storage nodes that could not be opened stay stopped after their disk has been repaired.
  case leaveNodesStopped
  /// The keys of a deleted cluster stay in etcd.
  case keepKeys
  /// A key rotation neither reaches nor reports a stopped or paused cluster.
  case rotateOnlyRunningClusters
  /// A machine that does not respond is taken to need no former key.
  case trustAbsentMachine
  /// A key rotation neither reaches nor reports the backups of deleted clusters and of copied snapshots.
  case forgetRetainedBackups
  /// A data key counts as current if it names the current key, whichever version has wrapped it.
  case ignoreKeyVersions
  /// A leader does not start unless all named keys work.
  case needAllKeys
  /// Storage nodes that have stopped because their key was denied stay stopped when it returns.
  case ignoreRevocation
  /// An imported cluster gets clients although its roles have not been checked.
  case skipAdmission
  /// The hold on the source of an import is released as soon as the cluster is available.
  case releaseSourceEarly
  /// A cluster that is no branch expires if it has the tag of one.
  case expireByTag
  /// Branches expire by the leader's clock alone.
  case expireByOwnClock
  /// A branch is opened without having been cleaned.
  case skipCleaning
}
