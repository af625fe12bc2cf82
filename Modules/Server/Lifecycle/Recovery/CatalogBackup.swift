import Borealis
import BorealisClusterDirectory
import BorealisEncryption
import BorealisSystem

/// Keeps the current catalog in the backup destination, from which a lost service is rebuilt; all calls block.
///
/// The file `service.json` holds the identity under which a directory stores its copies of the catalog. A new directory
/// takes over a lost service by adopting its identity with a higher generation number.
final class CatalogBackup: Sendable {
  /// The error of `open` if the machines' catalog is from before a rebuild, which has reached `generation`.
  struct Outdated: Error { let generation: UInt32 }
  private struct Progress {
    /// The highest catalog revision (the number of a change) that this service can have stored.
    ///
    /// A higher revision in the destination must come from another service.
    var revision: UInt64
    /// The revision and the access keys of the last copy that this process has stored.
    var stored: (revision: UInt64, credentials: String?)?
    var nextHeartbeat = platform.now
  }

  private let archive: CatalogArchive
  private let identity: ServiceIdentity
  private let directory: String
  private let keyring: Keyring?
  /// Whether the service runs on several machines, whose services all have the same directory.
  private let isShared: Bool
  /// Held while the destination is accessed.
  private let progress: Serialized<Progress>
  private let failure = Guarded<(problem: String?, takeover: String?)>((nil, nil))

  private init(
    _ archive: CatalogArchive, _ identity: ServiceIdentity, in directory: String, _ keyring: Keyring?, revision: UInt64,
    isShared: Bool
  ) {
    self.isShared = isShared
    (self.archive, self.identity, self.directory, self.keyring) = (archive, identity, directory, keyring)
    progress = Serialized(Progress(revision: revision))
  }

  /// The highest known catalog revision, from which the numbering of changes continues.
  var revision: UInt64 { progress.withLock { $0.revision } }
  var address: String { archive.place.address }
  /// The error message if another service has taken over the backup, after which this one must change nothing.
  var takeover: String? { failure.withLock { $0.takeover } }

  /// Why the last copy could not be stored.
  var problem: String? { failure.withLock { $0.problem } }

  /// Returns whether the destination answers a request now, and has accepted the last copy.
  func isReachable() -> Bool { problem == nil && (try? archive.copies(of: identity.id)) != nil }

  /// Reads the data key of the newest copy in the destination, which has none if it is from before the service's key.
  func wrappedKeys() throws -> [WrappedKey] {
    try progress.withLock { _ in
      guard let copy = try archive.newestCopies(of: identity.id).first else {
        throw ControlError("\(address) has no copy of the catalog yet")
      }
      return try copy.wrappedKeys()
    }
  }
  func hasOtherServices() throws -> Bool { try archive.copies().contains { !$0.hasPrefix("catalogs/\(identity.id)/") } }

  /// Stores a changed catalog, unless the last attempt has failed, in which case retrying is left to `maintain`.
  func update(_ catalog: Catalog) {
    if problem == nil { attempt(catalog, withHeartbeat: false) }
  }
  /// Stores the catalog if necessary and a heartbeat if one is due, and returns an error message or nil.
  ///
  /// A heartbeat is an object in the destination that shows other machines that this service is still running.
  func maintain(_ catalog: Catalog) -> String? {
    attempt(catalog, withHeartbeat: true)
    return problem
  }
  private func attempt(_ catalog: Catalog, withHeartbeat: Bool) {
    progress.withLock { progress in
      do {
        try store(catalog, withHeartbeat: withHeartbeat && progress.nextHeartbeat <= platform.now, &progress)
        failure.withLock { $0.problem = nil }
      } catch {
        progress.stored = nil
        failure.withLock { $0.problem = "\(error)" }
      }
    }
  }
  private func store(_ catalog: Catalog, withHeartbeat: Bool, _ progress: inout Progress) throws {
    let revision = catalog.revision ?? 0
    let credentials: String? =
      keyring == nil ? nil : ["/credentials", "/limited-keys"].compactMap { Files.text(of: directory + $0) }.joined()
    let isStored = progress.stored.map { $0.revision == revision && $0.credentials == credentials } ?? false
    guard revision >= progress.revision, !isStored || withHeartbeat else { return }
    let old = try archive.copies(of: identity.id)
    if let last = old.last, last > CatalogArchive.prefix(identity, revision: progress.revision + 1) {
      let reason = "another service has stored a newer catalog in \(address); restart this one to see what to do"
      failure.withLock { $0.takeover = reason }
      throw ControlError(reason)
    }
    // A second catalog would keep the first service from being rebuilt.
    if isShared, old.isEmpty, try !archive.copies().isEmpty {
      throw ControlError(
        "\(address) has the catalog of another service, which was not there when this one began. To rebuild that "
          + "service, stop all machines and move \(directory) away on each; to keep this one, specify another --backup-to"
      )
    }
    let prefix = CatalogArchive.prefix(identity, revision: revision)
    if !isStored || old.last?.hasPrefix(prefix) != true {
      let copy = try CatalogCopy(
        of: catalog, identity, in: directory, location: archive.place.location, keyring: keyring)
      progress.revision = revision
      try archive.write(Array(StoredJSON.encode(copy).utf8), prefix: prefix, replacing: old)
      progress.stored = (revision, credentials)
    }
    guard withHeartbeat else { return }
    try archive.sendHeartbeat(of: identity.id)
    progress.nextHeartbeat = platform.now + .seconds(CatalogArchive.heartbeatSeconds)
  }
}

extension CatalogBackup {
  /// Finds the backup that belongs to a directory, and takes it over if the directory replaces a lost one.
  ///
  /// If `reads` is false, `local` is known to be current, and the call does not wait for the destination.
  ///
  /// - Returns: The backup, and its contents if they are newer than `local`.
  static func open(_ layout: ServiceDirectory, _ options: LifecycleService.Options, local: Catalog?, reads: Bool) throws
    -> (backup: CatalogBackup, newer: CatalogCopy.Contents?)
  {
    let archive: CatalogArchive = try layout.catalogArchive()
    let key = options.keys[LifecycleService.Options.defaultKey]
    let keyring = try key.map { try KeyName.keyring($0, others: options.otherKeys) }
    let known = try ServiceIdentity.load(from: layout.path)
    var copies: [CatalogCopy] = []
    // A service that has its catalog starts even if the destination is unavailable.
    do { if reads || known == nil || local == nil { copies = try archive.newestCopies(of: known?.id) } } catch {
      if local == nil { throw error }
    }
    let copy = try known == nil ? predecessor(among: copies, of: layout, local, keyring) : copies.first
    guard copy != nil || local != nil || Files.names(in: layout.path + "/clusters").isEmpty else {
      throw ControlError(
        "\(layout.path) has clusters, but no catalog.json, and \(archive.place.address) has no backup of it; specify "
          + "the service's --backup-to, or restore that file")
    }
    var identity = known ?? ServiceIdentity()
    if let copy, let known {
      try checkIsOwn(copy, known, in: layout.path, isShared: options.machine != nil)
    } else if let copy {
      try checkIsGone(copy, archive, replacedBy: layout.path)
      (identity.id, identity.generation) = (copy.service.id, copy.service.generation + 1)
    }
    let (own, stored) = (local?.revision ?? 0, copy?.revision ?? 0)
    // Migration: the catalogs that earlier releases have written without a revision. If the directory already has an
    // identity, such a catalog indicates a downgrade. It is then preferred to the backup, provided that it lists all
    // clusters in the directory.
    let wasDowngraded = known != nil && local.map { $0.revision == nil && layout.unlistedClusters($0).isEmpty } == true
    let newer = try local == nil || stored > own && !wasDowngraded ? copy?.contents(keyring) : nil
    if known == nil { try identity.save(in: layout.path) }
    let backup = CatalogBackup(
      archive, identity, in: layout.path, keyring, revision: max(own, stored), isShared: options.machine != nil)
    return (backup, newer)
  }

  /// Returns the catalog copy of the service that a directory without `service.json` takes over, if there is one.
  private static func predecessor(
    among copies: [CatalogCopy], of layout: ServiceDirectory, _ local: Catalog?, _ keyring: Keyring?
  ) throws(ControlError) -> CatalogCopy? {
    if let local {
      // Migration: the destinations that earlier releases let services share. The right copy is the one with a cluster
      // in common. A copy that these keys cannot decrypt is treated as another service's, and is left unchanged.
      let ids = Set(local.clusters.map(\.id))
      return copies.first { copy in
        guard let other = try? copy.contents(keyring).catalog else { return false }
        return !ids.isDisjoint(with: other.clusters.map(\.id) + other.retainedBackups.map(\.cluster))
      }
    }
    let matching = copies.count > 1 ? copies.filter { $0.directory == layout.path } : copies
    guard matching.count == 1 || copies.isEmpty else {
      let services: [String] = copies.map { copy in
        let clusters: [String]? = (try? copy.contents(keyring))?.catalog.clusters.map(\.identifier)
        let names: String? = clusters.map { $0.isEmpty ? "no clusters" : $0.prefix(5).joined(separator: ", ") }
        return "\(copy.service.id) in \(copy.directory), with \(names ?? "another key")"
      }
      throw ControlError(
        "the backup destination has the catalogs of several services (\(services.joined(separator: "; "))). To rebuild "
          + "one of them, move the folders of the others out of \(layout.backupLocation(of: "service/catalogs"))"
          + (matching.isEmpty ? ", or specify its directory" : "") + ". For a new service, specify another --backup-to")
    }
    return matching.first
  }

  private static func checkIsOwn(_ copy: CatalogCopy, _ identity: ServiceIdentity, in directory: String, isShared: Bool)
    throws
  {
    guard copy.service.generation <= identity.generation else {
      if isShared { throw Outdated(generation: copy.service.generation) }
      throw ControlError(
        "this service was rebuilt from its backup in \(copy.directory), so \(directory) is outdated; use the rebuilt "
          + "service, and stop the clusters in \(directory)/clusters with `borealis down`")
    }
    // Refuse a duplicated directory. In a service on several machines (`isShared`), the directories of all machines are
    // meant to have the same identity.
    guard !isShared, !isSame(copy.directory, directory), (try? ServiceIdentity.load(from: copy.directory)) == identity
    else {
      return
    }
    throw ControlError(
      "\(directory) is a copy of the service in \(copy.directory), and both would change the same backups; stop and "
        + "remove one of them")
  }
  private static func isSame(_ directory: String, _ other: String) -> Bool {
    var (first, second) = (stat(), stat())
    return stat(directory, &first) == 0 && stat(other, &second) == 0
      && (first.st_dev, first.st_ino) == (second.st_dev, second.st_ino)
  }

  /// Throws if there is evidence that the service that wrote `copy` still exists.
  private static func checkIsGone(_ copy: CatalogCopy, _ archive: CatalogArchive, replacedBy directory: String) throws {
    func refusal(_ evidence: String) -> ControlError {
      ControlError(
        "the backup destination belongs to the service in \(copy.directory), \(evidence); specify another --backup-to "
          + "for a new service, or stop and remove that service to rebuild it here")
    }
    // A catalog in a duplicated destination still refers to the original backups, which the old service may be using.
    guard copy.location == archive.place.location else {
      throw ControlError(
        "\(archive.place.address) is a copy of \(copy.location); a service can be rebuilt only from the original "
          + "location, so move the backups there")
    }
    // An error in reading the old `service.json` is ignored, because its disk may have failed. If the old service still
    // runs, the checks below find it.
    if (try? ServiceIdentity.load(from: copy.directory))?.id == copy.service.id { throw refusal("which still exists") }
    guard copy.machine != CatalogCopy.localMachine else {
      let files = "/proc/\(copy.process)/fd/"
      let isServing = Files.names(in: files).contains { Files.target(of: files + $0)?.contains("/serve.lock") == true }
      // If this service reuses the old directory's path, it ends any remaining cluster processes itself, so they do not
      // prevent the takeover.
      let others = copy.directory == directory ? [] : ClusterProcess.all { $0.hasPrefix(copy.directory + "/clusters/") }
      guard let pid = isServing && copy.process != getpid() ? copy.process : others.first else { return }
      throw refusal("whose process \(pid) is still running")
    }
    let (last, now) = (try archive.lastHeartbeat(of: copy.service.id), platform.wallClock)
    // If the last heartbeat is recent, wait to see whether another follows. A heartbeat counts as recent for as long as
    // ten minutes, because the other machine's clock may differ.
    guard let last, last + Duration.seconds(600).nanoseconds > now else { return }
    for _ in 0..<CatalogArchive.heartbeatSeconds {
      platform.sleep(milliseconds: 2500)
      guard try archive.lastHeartbeat(of: copy.service.id) == last else {
        throw refusal("which is running on another machine")
      }
    }
  }
}
