import BorealisKeyProvider
import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem

/// The backups of one volume, stored in a sink under a folder whose name is a random number.
///
/// Each history also has a manifest, `histories/IDENTIFIER`, with its cluster's name, engine and page size.
public struct BackupHistory: Sendable {
  static let manifestFolder = "histories/"
  /// The backup destination that stores the history.
  public let place: BackupDestination
  package let number: UInt64
  /// The identifier of the history: 16 hexadecimal digits, which are also the name of its folder.
  public var identifier: String { hexadecimal(number, digits: 16) }

  package init(_ number: UInt64, in place: BackupDestination) { (self.number, self.place) = (number, place) }

  /// The same history without the objects that are still in a spool.
  package var unspooled: BackupHistory { BackupHistory(number, in: place.unspooled) }

  /// Finds the history whose identifier or cluster name is `name`, or the only history if `name` is nil.
  ///
  /// - Throws: `.notFound` if no history or several histories match; the description lists the existing ones.
  public static func find(_ name: String? = nil, in place: BackupDestination) async throws(BackupError) -> BackupHistory
  {
    let all = try await all(in: place)
    let found = all.filter { name == nil || $0.cluster == name || $0.history.identifier == name }
    if found.count == 1 {
      _ = try await found[0].history.manifest()
      return found[0].history
    }
    guard !all.isEmpty else { throw await noBackups(in: place) }
    var lines = ""
    for (history, cluster) in found.isEmpty ? all : found {
      let map = try? await history.map()
      let last = map?.stretches(upTo: map?.head).first?.steps.last?.layer.lastTime
      lines += "\n  \(history.identifier) (\(cluster))" + (last.map { ", last commit at \(utc($0))" } ?? "")
    }
    throw BackupError(
      .notFound, "specify one of the backups in \(place.address) with --backup, or by its name in Swift:\(lines)")
  }
  /// Returns the error for a destination without backups.
  ///
  /// If folders directly below the destination contain backups, the error names those folders.
  package static func noBackups(in place: BackupDestination) async -> BackupError {
    let search = Task {
      var (folders, after): ([String], String?) = ([], nil)
      for _ in 0..<100 where !Task.isCancelled {
        guard let name = try? await place.sink.list("", after: after, limit: 1).first?.name else { break }
        let folder = String(name.prefix { $0 != "/" })
        // "0" is the character after "/", so the next listing skips the whole folder.
        after = folder == name ? name : folder + "0"
        if (try? await place.sink.list("\(folder)/\(manifestFolder)", after: nil, limit: 1).first) != nil {
          folders.append("\(place.address.hasSuffix("/") ? place.address : place.address + "/")\(folder)")
        }
      }
      return folders
    }
    let timeout = Task {
      try await Task.sleep(for: .seconds(10))
      search.cancel()
    }
    let folders = await search.value
    timeout.cancel()
    let advice =
      folders.isEmpty ? "check the backup destination" : "there are backups in \(folders.joined(separator: ", "))"
    return BackupError(.notFound, "no backups were found in \(place.address); \(advice)")
  }
  /// Returns all histories in a backup destination, with the names of their clusters.
  ///
  /// The name is empty for a history whose manifest is damaged.
  public static func all(in place: BackupDestination) async throws(BackupError) -> [(
    history: BackupHistory, cluster: String
  )] {
    var found: [(BackupHistory, String)] = []
    for object in try await list(manifestFolder, in: place) {
      guard let number = UInt64(object.name.dropFirst(manifestFolder.count), radix: 16) else { continue }
      let history = BackupHistory(number, in: place)
      do throws(BackupError) { found.append((history, try await history.storedManifest().cluster)) } catch {
        guard error.code == .damaged else { throw error }
        if error.sinkError?.code != .notFound { found.append((history, "")) }
      }
    }
    return found
  }

  /// Returns the history's manifest, and throws if the history is encrypted and the destination has no keys.
  package func manifest() async throws(BackupError) -> HistoryManifest {
    let manifest = try await storedManifest()
    try checkKeys(for: manifest)
    return manifest
  }
  func storedManifest() async throws(BackupError) -> HistoryManifest {
    let bytes = try await calling { () async throws(BackupSinkError) in
      try await place.sink.read(Self.manifestFolder + identifier, nil)
    }
    return try await decoding(Self.manifestFolder + identifier) { () throws(DecodeError) in
      try HistoryManifest(decoding: bytes)
    }
  }
  /// Writes the manifest that lists the history in its destination, unless it exists.
  func writeManifestIfAbsent(_ described: HistoryManifest) async throws(BackupError) {
    var manifest = described
    manifest.isEncrypted = place.keys?.keyName != nil
    guard try await Self.list(Self.manifestFolder + identifier, in: place).isEmpty else { return }
    try await calling { () async throws(BackupSinkError) in
      try await place.sink.write(Self.manifestFolder + identifier, manifest.encoded)
    }
  }

  // MARK: Objects, by their names within the folder

  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupError) {
    try await calling { () async throws(BackupSinkError) in try await place.sink.write("\(identifier)/\(name)", bytes) }
  }
  /// Reads an object or a range within its listed size, and records the damage if that fails.
  func read(_ name: String, _ range: Range<Int>? = nil) async throws(BackupError) -> [UInt8] {
    if range?.isEmpty == true { return [] }
    do throws(BackupSinkError) { return try await place.sink.read("\(identifier)/\(name)", range) } catch {
      let isTruncated = error.code == .invalid && range != nil
      if isTruncated || error.code == .damaged { await recordDamage(of: name) }
      guard isTruncated else { throw BackupError(error, in: place.address) }
      throw BackupError(.damaged, "\(place.address): backup object '\(identifier)/\(name)' is truncated")
    }
  }
  func delete(_ name: String) async throws(BackupError) {
    try await calling { () async throws(BackupSinkError) in try await place.sink.delete("\(identifier)/\(name)") }
  }
  /// The sizes of the objects whose names begin with `prefix`.
  func sizes(_ prefix: String = "") async throws(BackupError) -> [String: Int] {
    try await listing(prefix).sizes
  }
  /// The sizes of the objects whose names begin with `prefix`, and the names of those in an archive storage class.
  ///
  /// An archive storage class is cold storage, such as S3 Glacier, whose objects cannot be read directly.
  func listing(_ prefix: String = "") async throws(BackupError) -> (sizes: [String: Int], archived: [String]) {
    let unstored = unstoredRecords
    let objects = try await Self.list("\(identifier)/\(prefix)", in: place)
    var sizes = Dictionary(objects.map { (String($0.name.dropFirst(17)), $0.size) }) { first, _ in first }
    for name in unstored where name.hasPrefix(prefix) { sizes[name] = 0 }
    return (sizes, objects.filter(\.isArchived).map { String($0.name.dropFirst(17)) })
  }
  /// Returns the total size in bytes of all objects in the destination, including those of other histories.
  func destinationBytes() async throws(BackupError) -> UInt64 {
    try await Self.list("", in: place).reduce(0) { $0 + UInt64($1.size) }
  }
  /// Reads a small metadata object, and returns nil if it was deleted after it was listed.
  func document<Document: ArchiveDocument>(_ name: String) async throws(BackupError) -> Document? {
    let bytes: [UInt8]
    do throws(BackupError) { bytes = try await read(name) } catch {
      guard error.sinkError?.code == .notFound else { throw error }
      return nil
    }
    return try await decoding(name) { () throws(DecodeError) in try Document(decoding: bytes) }
  }
  /// Reads up to 64 KiB from the end of a layer in one request, and returns the footer and those bytes.
  func foot(of name: String, size: Int) async throws(BackupError) -> (foot: LayerFooter, tail: [UInt8]) {
    let tail = try await read(name, max(0, size - (64 << 10))..<size)
    return (try await decoding(name) { () throws(DecodeError) in try LayerFooter(tail: tail, objectSize: size) }, tail)
  }
  func index(of name: String, size: Int) async throws(BackupError) -> LayerIndex {
    let (foot, tail) = try await foot(of: name, size: size)
    let count = foot.indexRange.count + LayerFooter.size
    let bytes =
      count <= tail.count ? Array(tail.suffix(count).dropLast(LayerFooter.size)) : try await read(name, foot.indexRange)
    return try await decoding(name) { () throws(DecodeError) in try foot.index(bytes) }
  }
  /// Returns the index entries of the pages that a log file changes after `lsn` and not after `end`.
  func index(of layer: LogLayer, after lsn: LSN, upTo end: LSN = .max) async throws(BackupError) -> LayerIndex {
    guard layer.after.lsn < lsn || end < layer.through.lsn else {
      return try await index(of: layer.name, size: layer.size)
    }
    // The index has no LSNs, so the whole file is read if a bound lies within it.
    let whole = try await wholeLayer(layer.name)
    return await onThread { whole.index(after: lsn, upTo: end) }
  }
  func commits(of layer: LogLayer) async throws(BackupError) -> [ArchivedCommit] {
    let foot = try await foot(of: layer.name, size: layer.size).foot
    let bytes = try await read(layer.name, foot.commitRange)
    return try await decoding(layer.name) { () throws(DecodeError) in try foot.commits(bytes) }
  }
  /// Reads a log file or a part of a base backup, and verifies all its checksums.
  func wholeLayer(_ name: String) async throws(BackupError) -> WholeLayer {
    let bytes = try await read(name)
    let decode = { @Sendable in Result { () throws(DecodeError) in try WholeLayer(bytes) } }
    // Most log files of a quiet cluster take less time to decode than a thread takes to start.
    let layer = bytes.count <= 8 << 10 ? decode() : await onThread(decode)
    return try await decoding(name) { () throws(DecodeError) in try layer.get() }
  }

  /// Lists the objects that a restore can use: those neither in an archive storage class nor announced for deletion.
  package func map() async throws(BackupError) -> ArchiveMap {
    // Garbage collection deletes the announced objects, and then their announcement. The announcements are therefore
    // read before the objects are listed. In the opposite order, an object could be listed and then deleted together
    // with its announcement, and would appear to be usable.
    let announced = try await announcedNames(in: ArchiveMap(sizes(ArchiveName.trash)))
    let listed = try await listing()
    return ArchiveMap(listed.sizes).without(announced + listed.archived)
  }
  /// The snapshots or the holds, by their names within `folder`; it throws if one of them is damaged.
  func pins(in folder: String) async throws(BackupError) -> [(name: String, pin: ArchivePin)] {
    var found: [(String, ArchivePin)] = []
    let listed: ArchiveMap = try await listPins(in: folder)
    for name in listed.names(in: folder) {
      if let pin: ArchivePin = try await document(name) { found.append((String(name.dropFirst(folder.count)), pin)) }
    }
    return found + listed.receiptsWithoutEntry.map { ($0.snapshot, pin(from: $0)) }
  }
  /// Like `pins(in:)`, but omits those that are damaged.
  func readablePins(in folder: String) async throws(BackupError) -> [(name: String, pin: ArchivePin)] {
    try await readPins(in: listPins(in: folder)).compactMap { name, pin in
      pin.map { (String(name.dropFirst(folder.count)), $0) }
    }
  }

  func calling<T>(_ body: () async throws(BackupSinkError) -> T) async throws(BackupError) -> T {
    do { return try await body() } catch { throw BackupError(error, in: place.address) }
  }
  private static func list(_ prefix: String, in place: BackupDestination) async throws(BackupError) -> [BackupObject] {
    do { return try await place.sink.listAll(prefix) } catch { throw BackupError(error, in: place.address) }
  }
}
