public import Borealis
import BorealisArchive
import BorealisClusterDirectory
public import BorealisMachines
import BorealisSystem

extension Directory {
  /// Restores a backup with its settings into this empty directory, as `borealis restore` does.
  ///
  /// The new cluster is not started. It has local files and none of the objects that a program gave to the original;
  /// `Deployment.restore` creates a cluster with such objects. If the task is cancelled before the volume is created,
  /// the call throws `CancellationError` and leaves the directory empty.
  ///
  /// - Parameters:
  ///   - source: A cluster directory, or the address of a backup destination, which may have a registered scheme.
  ///   - point: The point in time or the snapshot.
  ///   - name: The name of the new cluster, or nil if it replaces the original, which must be stopped. A replacement
  ///     takes over the original's name, ports and passwords, and the original no longer starts.
  ///   - password: The original's superuser password, which decrypts the secrets in its backup.
  ///   - keys: The keys of an encrypted backup, which are not needed if `source` is a cluster directory. The last key
  ///     also encrypts the new cluster.
  ///   - edit: Changes the settings of the new cluster.
  /// - Returns: A sentence for each difference from the original.
  @discardableResult
  public func restore(
    from source: String, to point: PointInTime = .latest, as name: String?, password: String? = nil,
    keys: [any KeyProvider] = [], _ edit: @escaping @Sendable (inout ClusterFile) -> Void = { _ in }
  ) async throws -> [String] {
    try await restoring(keys: keys, from: source) {
      if let place = try ProgramObjects.destination(named: source) { return try open(place, named: nil, keys) }
      return try BackupSource(source, named: nil, for: point, keys: keys.map(\.name), target: path)
    } create: {
      try create(from: $0, namedAs: source, at: point, as: name, password: password, edit)
    }
  }
  /// Restores the backup in a destination of the program, like the method that takes an address.
  ///
  /// The new cluster reads from `source` until it has copied all pages. If another process starts it before then, list
  /// `source` in `Backup.sources`.
  @discardableResult
  public func restore(
    from source: BackupDestination, to point: PointInTime = .latest, as name: String?, password: String? = nil,
    keys: [any KeyProvider] = [], _ edit: @escaping @Sendable (inout ClusterFile) -> Void = { _ in }
  ) async throws -> [String] {
    try await restoring(keys: keys) {
      try open(source, named: nil, keys)
    } create: {
      try create(from: $0, namedAs: nil, at: point, as: name, password: password, edit)
    }
  }
  private func create(
    from backup: BackupSource, namedAs written: String?, at point: PointInTime, as name: String?, password: String?,
    _ edit: (inout ClusterFile) -> Void
  ) throws -> [String] {
    guard var definition = try backup.definition() else {
      throw ControlError("this backup has no settings; restore it with `Deployment.restore` or `borealis restore`")
    }
    if let password { try definition.unlock(password: password) }
    if name == nil { definition.enforcePassword() }
    var file = name.map(definition.copy(named:)) ?? definition.replacement()
    file.key = try backup.inheritedKey()
    if name != nil { file.disableActionsOfOriginal() }
    edit(&file)
    let replaced: Predecessor? = name == nil ? Predecessor(backup, namedAs: written) : nil
    try replaced?.check()
    if name == nil { try backup.checkOriginalIsStopped(before: file) }
    _ = try backup.makeCluster(
      file, in: path, at: backup.resolve(point), isCopied: true, replacing: name == nil ? definition : nil)
    let warning: String? = replaced?.record(Succession(.replaced, byDirectory: path))
    return definition.differences(of: file, isReplacement: name == nil) + (warning.map { [$0] } ?? [])
  }
  fileprivate func open(_ place: BackupDestination, named name: String?, _ keys: [any KeyProvider]) throws
    -> BackupSource
  {
    let names = keys.map(\.name)
    let readable = place.using(try KeyName.keyring(nil, others: names, in: path))
    let history = try blocking { try await BackupHistory.find(name, in: readable) }
    return BackupSource(history, sources: [], keys: names) { _ in }
  }
  /// Runs the blocking steps of a restore, and gives this directory the objects with which it reads the backup.
  fileprivate func restoring(
    keys: [any KeyProvider], from original: String? = nil, backup: Backup = Backup(),
    open: @escaping @Sendable () throws -> BackupSource, create: @escaping @Sendable (BackupSource) throws -> [String]
  ) async throws -> [String] {
    let isCancelled = Guarded(false)
    return try await withTaskCancellationHandler {
      try Task.checkCancellation()
      return try await onThread(throwing: {
        try RestoreTarget.checkIsEmpty(path)
        var objects = ProgramObjects(keeping: .of(original))
        objects.add(keys)
        objects.backup = backup.place
        objects.assign(to: path)
        defer {
          objects.isCreated = true
          objects.assign(to: path)
        }
        var source = try open()
        source.programSources += backup.sources
        source.checkCancellation = { if isCancelled.withLock({ $0 }) { throw CancellationError() } }
        objects.sources.append(source.history.place)
        return try create(source)
      })
    } onCancel: {
      isCancelled.withLock { $0 = true }
    }
  }
}

extension Deployment {
  /// Restores a backup into the empty `Directory` of a configuration, and starts the new cluster with all its parts.
  ///
  /// The cluster is a copy with its own passwords, and takes the settings that the configuration leaves at their
  /// defaults from the backup. It reads from `source` until it has copied all pages. If another process starts it
  /// before then, list `source` in `Backup.sources`. If the start fails or is cancelled, `start(_:)` repeats it.
  /// It runs no scheduled jobs and archives no WAL, unless the configuration has `LiveCopy`.
  ///
  /// - Parameters:
  ///   - configuration: The new cluster, whose `Encryption` must include the key of an encrypted backup.
  ///   - source: The destination that holds the backup.
  ///   - name: The cluster name or identifier of the backup, if the destination holds several.
  ///   - point: The point in time or the snapshot.
  /// - Returns: The running cluster, and a sentence for each difference from the original.
  public static func restore(
    _ configuration: ClusterConfiguration, from source: BackupDestination, named name: String? = nil,
    to point: PointInTime = .latest
  ) async throws -> (deployment: Deployment, differences: [String]) {
    guard let directory = configuration.deploymentParts.compactMap({ $0 as? Directory }).last else {
      throw ControlError("the configuration has no `Directory`; add one, or use `Cluster.restore`")
    }
    let program = try await onThread(throwing: { try ProgramConfiguration(configuration, in: directory) })
    let differences = try await directory.restoring(keys: program.keys, backup: configuration.backup) {
      try directory.open(source, named: name, program.keys)
    } create: { backup in
      let (definition, engine) = (try backup.definition(), try backup.manifest().engine)
      guard directory.engine == nil || program.declared.engine == engine else {
        throw ControlError("the backup was made with the engine \(engine); specify that engine in the `Directory`")
      }
      var copy = definition?.copy(named: configuration.identifier) ?? program.blank
      copy.engine = engine
      if configuration.features.allowsLiveCopy { copy.continueReplication() } else { copy.disableActionsOfOriginal() }
      var file = program.applyingChanges(since: program.blank, to: copy)
      if !configuration.storage.hasDefaultPolicy { file.replication = program.declared.replication }
      // Zones, instances and endpoints refer to each other, so they are replaced together.
      if !configuration.instances.isEmpty || file.zones != copy.zones {
        file.zones = program.declared.zones
        (file.instances, file.endpoints) = (program.declared.instances, program.declared.endpoints)
      }
      try program.checkAsNew(file)
      _ = try backup.makeCluster(
        file, in: directory.path, at: backup.resolve(point), isCopied: true, over: program.base)
      return definition?.differences(of: file, isReplacement: false) ?? []
    }
    return (try await start(configuration), differences)
  }
}
