import Borealis
import BorealisClusterDirectory
import BorealisSystem

extension ProgramConfiguration {
  /// The file that holds `declared` as of the program's last start.
  private var record: String { path + "/program.json" }

  /// Returns the directory's settings, updated with the changes in the program's configuration since its last start.
  func merged() throws -> ClusterFile {
    var file = declared
    if let found = try ClusterFile.load(from: path), found.isBegun != true {
      let stored: ClusterFile? = try StoredJSON.text(at: record).map { try StoredJSON.decode($0, at: record) }
      var last = stored ?? blank
      if keepsPolicy(of: found, isFirstStart: stored == nil) { last.replication = declared.replication }
      file = applyingChanges(since: last, to: found)
      guard (file.key == nil) == (found.key == nil), file.storage == found.storage,
        file.program?.contains("storage") ?? false == found.program?.contains("storage") ?? false,
        (file.nodes == nil) == (found.nodes == nil)
      else {
        throw ControlError(
          "the storage and the encryption of a cluster are fixed; keep those with which \(path) was created, or "
            + "restore a backup with `Deployment.restore`, which uses those of the configuration")
      }
      try file.checkChange(from: found, in: path, byProgram: true)
    } else {
      try RestoreTarget.checkNoneIsUnfinished(in: path)
      file.isBegun = true
      try checkAsNew(file)
    }
    try file.checkKeyLocation(in: path)
    return file
  }
  /// Returns whether the program's policy is a default, which yields to that of a volume.
  ///
  /// Migration: the volumes that programs have created while `aurora` was the default policy.
  private func keepsPolicy(of found: ClusterFile, isFirstStart: Bool) -> Bool {
    guard found.program?.contains("replication") != true else { return false }
    guard declared.replication == blank.replication else {
      return isFirstStart && declared.replication == AuroraPolicy().name
    }
    return base.storage.hasDefaultPolicy || base.storage.replication.resolved { found.replication } is AuroraPolicy
  }
  func applyingChanges(since last: ClusterFile, to found: ClusterFile) -> ClusterFile {
    var file = declared.applyingChanges(since: last, to: found)
    file.identifier = declared.identifier
    file.program = declared.program
    file.setKey(file.key, reading: found.keyNames)
    return file
  }
  func checkAsNew(_ file: ClusterFile) throws {
    var empty = blank
    empty.isBegun = true
    try file.checkChange(from: empty, in: path, byProgram: true)
  }

  /// Returns the configuration that `file` yields, without opening its engine, keys or backup destination.
  func preview(of file: ClusterFile) throws -> ClusterConfiguration {
    if !base.features.models.isEmpty { try file.require(.models) }
    var plain = file
    (plain.engine, plain.key, plain.otherKeys) = (EngineKind.standard.name, nil, nil)
    plain.backupSources = nil
    if plain.backupTo != ClusterFile.noBackup { plain.backupTo = nil }
    var configuration = try plain.configuration(in: path, engine: nil, over: base)
    if configuration.backup.isOn { configuration.backup.place = base.backup.place }
    configuration.proxy = nil
    putParts(into: &configuration, following: file)
    return configuration
  }

  /// Checks and stores the settings for a start, and gives the program's objects to the locked directory.
  func save() throws -> ClusterFile {
    let file = try merged()
    try preview(of: file).validate()
    if file.isBegun != true { try file.save(in: path) }
    try Files.write(StoredJSON.encode(declared) + "\n", to: record, mode: 0o600)
    var objects = ProgramObjects(keeping: file.isBegun == true ? nil : .of(path))
    objects.add(keys)
    objects.backup = base.backup.place
    objects.isCreated = true
    objects.assign(to: path)
    return file
  }
}
