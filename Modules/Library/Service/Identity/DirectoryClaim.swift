import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl
import BorealisSystem

/// Carries out an operator's decision that a directory is the original cluster, or a separate one; all calls block.
package struct DirectoryClaim {
  private let directory: String
  /// The other directories on this machine that are, or act as, the same cluster.
  private let rivals: [String]

  private init(_ directory: String) {
    self.directory = directory
    let originals: [String] = DirectoryIdentity.originals(of: directory)
    rivals = originals + Predecessor.successors(of: directory).filter { !originals.contains($0) }
  }

  /// Lets a cluster start in a directory, and returns what the user should know.
  package static func makeOriginal(_ directory: String) throws -> [String] {
    try IdentityGuard(directory).checkIsNotOfService(isUnattended: true)
    _ = try ClusterFile.existing(in: directory)
    let claim: DirectoryClaim = DirectoryClaim(directory)
    try Predecessor.checkIsStopped(claim.rivals)
    return try claim.whileStopped { try claim.makeOriginal() }
  }
  private func makeOriginal() throws -> [String] {
    var identity: DirectoryIdentity = DirectoryIdentity.load(from: directory) ?? DirectoryIdentity(of: directory)
    var notes: [String] = []
    // The rivals are marked first, so that an interrupted claim never leaves two directories that start.
    var succession: Succession = Succession(.claimed, byDirectory: directory)
    succession.successorID = identity.id
    for rival in rivals {
      do throws(SystemError) {
        try DirectoryIdentity.change(in: rival) { $0.succession = succession }
        notes.append("\(rival) no longer starts.")
      } catch { notes.append("\(rival) could not be marked (\(error)); remove it, or make sure that it never starts.") }
    }
    var facts: IdentityFacts = IdentityFacts()
    if let backup = try? ClusterFile.load(from: directory)?.backup(in: directory),
      let witness = BackupWitness(backup, in: directory)
    {
      facts = blocking {
        var facts: IdentityFacts = IdentityFacts()
        await witness.addSuccession(to: &facts)
        await witness.removeSuccessions()
        return facts
      }
    }
    let ended: [Succession] = [identity.succession.take(), facts.successionInBackup].compactMap(\.self)
    if let outdated = ended.first(where: { $0.kind == .outdated }) {
      // The start then has no history to compare, and the archiver leaves the one that has later commits.
      try remove(BackupState.path(in: directory))
      notes.append("The later commits and the snapshots stay in \(outdated.backupName), and a new backup will begin.")
    }
    identity.path = DirectoryIdentity.resolved(directory)
    if !ended.isEmpty { identity.revoked = (identity.revoked ?? []) + ended.map(\.time) }
    try identity.save(in: directory)
    DirectoryIdentity.settle(in: directory)
    return notes
  }

  /// Turns a copy of a cluster's directory into a separate cluster, and returns what the user should know.
  package static func makeCopy(_ directory: String) throws -> [String] {
    guard ServicePart(of: directory) == nil else {
      throw ControlError(
        "a service and its clusters cannot be copied as directories; use `borealis import` or `borealis restore`")
    }
    let (claim, file): (DirectoryClaim, ClusterFile) = (DirectoryClaim(directory), try .existing(in: directory))
    return try claim.whileStopped { try claim.makeCopy(file) }
  }
  private func makeCopy(_ original: ClusterFile) throws -> [String] {
    try checkIsSeparate(original)
    try LeaseAcquisition.checkCopy(directory, original)
    let backup: Backup = try original.backup(in: directory)
    let leavesBackup: Bool = backup.isOutside(directory) || DirectoryIdentity.load(from: directory)?.succession != nil
    try changeVolume(of: original, backup, leavesBackup: leavesBackup)
    if leavesBackup {
      for name in ["spool", "audit/head", "audit/sending", "backup.state"] { try remove("\(directory)/\(name)") }
    } else if let witness = BackupWitness(backup, in: directory) {
      blocking { await witness.removeSuccessions() }
    }
    var file: ClusterFile = original
    (file.ports, file.proxy) = (nil, nil)
    file.disableActionsOfOriginal()
    _ = try file.save(in: directory, since: original)
    // The identity comes last, so that the directory is refused until everything else is done.
    try DirectoryIdentity(of: directory).save(in: directory)
    DirectoryIdentity.settle(in: directory)
    let address: String = (backup.place ?? .beside(directory)).address
    return (leavesBackup && backup.isOn ? ["It begins a backup of its own in \(address)."] : [])
      + (file.engineKind.isServer
        ? ["Like a restored copy, it gets ports of its own, and does not act on behalf of the original."] : [])
  }
  /// Throws if the copy would still use storage or a partner of the original.
  private func checkIsSeparate(_ file: ClusterFile) throws(ControlError) {
    guard file.hasLocalVolume, file.backend == nil, file.program?.contains("storage") != true else {
      throw refusal("its volume is not in the directory")
    }
    guard file.region == nil, file.standbyOf == nil, !ManagedNetwork.exists(in: directory) else {
      throw refusal("it is a Region, a standby cluster or a cluster of a service")
    }
    let names: [String] =
      DirectoryIdentity.storageFolders(in: directory) + ["volume.id", "spool", "audit", file.engine]
    for rival in rivals {
      for name in names where DirectoryIdentity.isSameFile("\(directory)/\(name)", "\(rival)/\(name)") {
        throw ControlError(
          "\(directory) shares \(name) with \(rival) through a link, so nothing was changed; copy the stopped "
            + "cluster again with `cp -aL`, which follows the links")
      }
    }
  }
  /// Checks that the volume has all its pages, and makes it forget its backup history if `leavesBackup` is set.
  private func changeVolume(of file: ClusterFile, _ backup: Backup, leavesBackup: Bool) throws {
    let storage: Storage = try file.volume(in: directory)
    let fleet: StorageFleet = try storage.open()
    defer { fleet.stop() }
    var (access, options): (VolumeAccess, VolumeOptions) = (fleet.access, storage.volume)
    let places: [BackupDestination] = ([backup.place, .beside(directory)].compactMap(\.self) + backup.sources).map {
      $0.using(storage.encryption)
    }
    access.findOrigins(in: KnownPlaces(places), own: places.first)
    options.policy = storage.replication.resolved { (try? fleet.metadataStore.load())?.policy }
    let volume: Volume = try Volume.open(on: access, options: options)
    defer { volume.close() }
    // Either cluster would release the hold that both depend on.
    guard volume.inheritedReader == nil else {
      throw refusal("it is a clone, or has an unfinished restore or backtrack, and still reads pages from a backup")
    }
    guard leavesBackup else { return }
    try volume.writeOwn(VolumeLineage(history: .random(in: 1...UInt64.max)).encoded, to: VolumeLineage.page)
  }
  private func refusal(_ reason: String) -> ControlError {
    ControlError(
      "\(directory) cannot become a separate cluster, because \(reason); use `borealis restore` or `borealis clone`")
  }

  private func remove(_ path: String) throws {
    Files.removeAll(path)
    guard !Files.exists(path) else { throw ControlError("cannot remove \(path); check its permissions") }
    if Files.exists(Files.parent(of: path)) { try Files.syncDirectory(of: path) }
  }
  /// Runs `body` while no process can start the cluster; a unit that repeats its start holds the lock only briefly.
  private func whileStopped(_ body: () throws -> [String]) throws -> [String] {
    try ClusterDirectory.prepare(directory)
    for _ in 0..<100 {
      if let lease = try ClusterLease.take(directory) { return try withExtendedLifetime(lease, body) }
      ThreadSignal().wait(milliseconds: 100)
    }
    throw ControlError(
      "the cluster in \(directory) is running, so nothing was changed; only a stopped one needs a claim")
  }
}
