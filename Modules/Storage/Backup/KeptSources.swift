import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisKeyProvider
import BorealisSystem

// A backup within a cluster's directory is deleted with that directory, whatever holds it has. A volume that inherits
// pages from such a backup therefore keeps the objects that it needs in its own default destination, as hard links or
// else as copies. Each *kept source* is a nested destination in the folder `sources`, whose manifest is written last.
extension BackupDestination {
  private static let keptFolder: String = "sources/"

  fileprivate static func folder(keeping origin: VolumeOrigin) -> String {
    keptFolder + [origin.history, origin.commit.lsn.value].map { hexadecimal($0, digits: 16) }.joined(separator: "-")
  }
  /// Whether this destination keeps the objects of an origin; one that fails or hangs counts as keeping none.
  package func keeps(_ origin: VolumeOrigin) async -> Bool {
    guard !directories.isEmpty else { return false }
    let (sink, manifests) = (unspooled.storedSink, "\(Self.folder(keeping: origin))/\(BackupHistory.manifestFolder)")
    return await withTimeout(milliseconds: 5000) { (try? await sink.list(manifests, after: nil, limit: 1).count) == 1 }
      ?? false
  }
  /// Whether some of the objects are in the directory of a cluster or a volume; blocks.
  fileprivate var isInClusterDirectory: Bool {
    directories.flatMap { sequence(first: Files.parent(of: $0)) { $0.count > 1 ? Files.parent(of: $0) : nil } }
      .contains { Files.exists($0 + "/volume.id") || Files.exists($0 + "/backup.state") }
  }
  /// Deletes the kept sources, unless the destination has another history than `own`, which may still need them.
  package func deleteKeptSources(of own: BackupHistory?) async throws(BackupError) {
    let stored: BackupHistory = BackupHistory(0, in: unspooled)
    let sink: any BackupSink = stored.place.storedSink
    let names: [String] = try await stored.calling { () async throws(BackupSinkError) in
      try await sink.listAll(Self.keptFolder).map(\.name)
    }
    guard !names.isEmpty,
      try await BackupHistory.all(in: stored.place).allSatisfy({ $0.history.number == own?.number })
    else { return }
    // "histories" sorts after a history's identifier, so each manifest is deleted before its objects.
    for name in names.reversed() {
      try await stored.calling { () async throws(BackupSinkError) in try await sink.delete(name) }
    }
  }
}

extension KnownPlaces {
  /// Makes `target` keep what an origin needs from backups in cluster directories, including the origin's own sources.
  ///
  /// If the volume `isEncrypted`, it keeps no source in plaintext, which would reveal its data in its own directory.
  ///
  /// - Returns: Whether `target` has everything that the origin needs.
  @discardableResult
  package func keep(_ first: VolumeOrigin, in target: BackupDestination, isEncrypted: Bool) async throws(BackupError)
    -> Bool
  {
    guard let root = target.directories.first else { return false }
    var (origin, own): (VolumeOrigin, BackupDestination) = (first, target)
    while true {
      let (source, current) = (try await history(of: origin, own: own), origin)
      if await !target.keeps(current) {
        guard await onThread({ source.place.isInClusterDirectory }) else { return false }
        if isEncrypted, try await !source.manifest().isEncrypted { return false }
        try await source.repeatingAfterJoins { () async throws(BackupError) in
          try await source.keep(current, in: target, at: root)
        }
      }
      guard let (_, next) = try await PastPages(source, at: origin.position).origin(),
        try await source.copy(of: next) == nil
      else { return true }
      (origin, own) = (next, source.place)
    }
  }
  /// Returns the history of an origin such that it also reads the objects that a known destination keeps of it.
  func addingKeptObjects(to history: BackupHistory, of origin: VolumeOrigin, own: BackupDestination?) async
    -> BackupHistory
  {
    // A cluster lists its own default destination last.
    for keeper in places.reversed() + [own].compactMap(\.self) where await keeper.keeps(origin) {
      let folder: String = BackupDestination.folder(keeping: origin)
      let sink: KeptSourceSink = KeptSourceSink(
        original: history.place.storedSink, kept: FolderSink(base: keeper.unspooled.storedSink, folder: folder + "/"),
        manifest: BackupHistory.manifestFolder + history.identifier)
      var place: BackupDestination = BackupDestination(
        history.place.address, sink: sink, sibling: history.place.sibling)
      (place.location, place.findings) = (history.place.location, history.place.findings)
      place.directories = history.place.directories + keeper.directories.map { "\($0)/\(folder)" }
      return BackupHistory(history.number, in: place.using(history.place.keys))
    }
    return history
  }
}

extension BackupHistory {
  /// Makes `target` keep the sources that the commits and snapshots of this history need.
  package func keepSources(in target: BackupDestination, _ places: KnownPlaces) async throws(BackupError) {
    guard let origin = try await oldestOrigin(in: ArchiveMap(sizes())) else { return }
    try await places.keep(origin, in: target, isEncrypted: manifest().isEncrypted)
  }
  /// Returns the stored names of the objects that restore a position, which must be held.
  private func storedNames(restoring position: ArchivePosition) async throws(BackupError) -> [String] {
    var map: ArchiveMap = try await inventory()
    if map.intact.plan(to: position) == nil, try await waitForCollection() { map = try await inventory() }
    // Without an intact plan, the pages outside the damage can still be read.
    guard let plan = map.intact.plan(to: position) ?? map.plan(to: position) else {
      throw BackupError(.damaged, "\(place.address) no longer contains LSN \(position.lsn) of backup \(identifier)")
    }
    let objects: [String] = map.names(of: plan).filter { map.sizes[$0] != nil } + map.names(in: Self.sourceFolder)
    let keys: [BackupObject] = try await calling { () async throws(BackupSinkError) in
      try await place.storedSink.listAll("\(identifier)/\(EncryptedFormat.keyFolder)")
    }
    return objects.map { "\(identifier)/\($0)" } + keys.map(\.name)
  }
  fileprivate func keep(_ origin: VolumeOrigin, in target: BackupDestination, at root: String) async throws(BackupError)
  {
    let folder: String = BackupDestination.folder(keeping: origin)
    let names: [String] = try await storedNames(restoring: origin.position)
    let unlinked: [String] = await onThread { [directories = place.directories] in
      Self.link(names, from: directories, into: "\(root)/\(folder)", below: root)
    }
    for name in unlinked + [Self.manifestFolder + identifier] {
      let bytes: [UInt8]
      do throws(BackupSinkError) { bytes = try await place.storedSink.read(name, nil) } catch {
        // An object that the disk cannot read is lost for the source too.
        if error.code == .damaged { continue }
        throw BackupError(error, in: place.address)
      }
      do throws(BackupSinkError) { try await target.unspooled.storedSink.write("\(folder)/\(name)", bytes) } catch {
        throw BackupError(error, in: target.address)
      }
    }
  }
  /// Creates durable hard links, and returns the names of the objects that have to be copied instead; blocks.
  private static func link(_ names: [String], from directories: [String], into target: String, below root: String)
    -> [String]
  {
    var (unlinked, folders): ([String], [String]) = ([], [])
    do throws(SystemError) {
      for path in [Files.parent(of: root), root] where !Files.exists(path) {
        try Files.makeDirectory(path, mode: 0o700)
      }
      for name in names {
        let (path, folder): (String, String) = ("\(target)/\(name)", Files.parent(of: "\(target)/\(name)"))
        if !folders.contains(folder) {
          try Files.makeDirectory(folder, mode: 0o700)
          folders.append(folder)
        }
        // The file of another user is copied, because the new cluster could not read a link to it.
        let isLinked: Bool = directories.map { "\($0)/\(name)" }.contains {
          Files.owner(of: $0) == geteuid() && (linkat(AT_FDCWD, $0, AT_FDCWD, path, 0) == 0 || errno == EEXIST)
        }
        if !isLinked { unlinked.append(name) }
      }
      for folder in folders { try Files.syncDirectory(of: folder + "/.") }
    } catch {
      // The sink reports the cause if it fails too.
      return names
    }
    return unlinked
  }
}

/// A source's destination, together with the objects that a clone keeps of it.
private struct KeptSourceSink: BackupSink {
  let original: any BackupSink
  let kept: FolderSink
  /// The name of the history's manifest.
  let manifest: String

  /// Returns the sink that takes holds and records, such that the directory of a deleted source is not created again.
  private func changed() async throws(BackupSinkError) -> any BackupSink {
    try await original.list(manifest, after: nil, limit: 1).isEmpty ? kept : original
  }
  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) { try await changed().write(name, bytes) }
  func delete(_ name: String) async throws(BackupSinkError) { try await changed().delete(name) }
  func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    do { return try await original.read(name, range) } catch {
      guard let bytes = try? await kept.read(name, range) else { throw error }
      return bytes
    }
  }
  func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    let own: [BackupObject] = try await kept.list(prefix, after: after, limit: limit)
    var others: [BackupObject] = []
    do { others = try await original.list(prefix, after: after, limit: limit) } catch {
      // An empty result would let a deletion of holds seem complete.
      if own.isEmpty, error.isRetryable, prefix.contains(ArchiveName.holds) { throw error }
    }
    let names: Set<String> = Set(others.map(\.name))
    return Array((others + own.filter { !names.contains($0.name) }).sorted { $0.name < $1.name }.prefix(limit))
  }
}
