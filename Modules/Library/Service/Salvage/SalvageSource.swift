import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl
import BorealisEncryption
import BorealisSystem
import Foundation

/// The surviving storage nodes in and below a directory, which are only read.
///
/// All calls block.
package struct SalvageSource {
  /// How many levels of subdirectories are searched for storage nodes.
  private static let depth: Int = 4

  package let directory: String
  /// The cluster's file, unless it has been lost.
  package let file: ClusterFile?
  package let salvage: Salvage
  /// The nodes whose disks could be opened, in ascending order.
  package let nodes: [NodeID]
  /// The key of the disks, or nil if they are not encrypted.
  package let key: String?
  private let keys: [String]
  let onNote: BackupSource.Listener

  /// Opens the disks, and reads the indexes of their logs.
  ///
  /// - Parameters:
  ///   - directory: A cluster directory, or any directory with copies of the directories of storage nodes.
  ///   - keys: The names of keys besides those in the cluster's file; the last one takes the place of its key.
  ///   - onNote: Receives the warnings of this call and of all later ones.
  package init(_ directory: String, keys: [String], onNote: @escaping BackupSource.Listener) throws {
    (self.directory, self.keys, self.onNote) = (directory, keys, onNote)
    if case .held = ClusterLease.state(of: directory) { throw Self.stillRunning(directory) }
    file = try ClusterFile.load(from: directory)
    let names: [String] = (file?.keyNames ?? []) + keys
    let keyring: Keyring? = try names.last.map { try KeyName.keyring($0, others: names.dropLast()) }
    let (disks, isEncrypted) = try Self.open(in: directory, keyring, onNote)
    (nodes, key) = (Set(disks.map(\.node)).sorted(), isEncrypted ? names.last : nil)
    // The disks record declarations too, so the metadata may be lost or damaged.
    let lost: [NodeID] = (try? FileMetadataStore(directory: directory).load())?.lostNodes ?? []
    salvage = Salvage(
      disks, declaredLost: lost, acknowledged: BackupState.load(from: directory)?.end.map { LSN($0) },
      readCatalog: StoredCatalog.read)
    for node in salvage.divergedNodes {
      onNote(
        "warning: the last commits on \(node) are ignored, because the other disks have continued without them; to "
          + "save those commits, salvage a directory without the other disks")
    }
  }

  private static func stillRunning(_ directory: String) -> ControlError {
    ControlError(
      "a process still runs the cluster or a storage node in \(directory), so nothing was salvaged; stop it first, "
        + "for example with `borealis down \(ShellWord.quoted(directory))`")
  }

  // MARK: Disks

  private static func open(in directory: String, _ keyring: Keyring?, _ onNote: BackupSource.Listener) throws
    -> (disks: [SurvivingDisk], isEncrypted: Bool)
  {
    // A damaged or missing `volume.id` only matters if the directory has the nodes of several volumes.
    let volume: UInt64? = Files.text(of: directory + "/volume.id").flatMap { UInt64($0.prefix(16), radix: 16) }
    var (disks, isEncrypted): ([SurvivingDisk], Bool) = ([], false)
    for path in nodeDirectories(in: directory) {
      do throws(StorageBackendError) {
        let files: ReadOnlyFiles = try ReadOnlyFiles(directory: path)
        let isPlain: Bool = try NodeDisk.hasJournal(on: files)
        guard let disk = try SurvivingDisk(isPlain ? files : keyring?.wrap(files) ?? files) else {
          let hint: String = keyring == nil ? "; if it is encrypted, specify its key with --source-key" : ""
          onNote("warning: \(path) is not used, because it has no readable journal\(hint)")
          continue
        }
        guard volume == nil || volume == disk.volume.value else {
          onNote("warning: \(path) is not used, because it belongs to another volume than \(directory)/volume.id")
          continue
        }
        disks.append(disk)
        isEncrypted = isEncrypted || !isPlain
      } catch {
        if error.isKeyProblem {
          throw ControlError("cannot decrypt \(path): \(error.detail); specify its key with --source-key")
        }
        if error.code == .locked { throw stillRunning(directory) }
        onNote("warning: \(path) is not used: \(error.detail)")
      }
    }
    guard let first = disks.first else {
      throw ControlError(
        "\(directory) contains no readable storage node; copy the surviving directories, such as node-0, into it. "
          + "Nodes in Ceph or on a custom storage backend cannot be salvaged")
    }
    guard disks.allSatisfy({ $0.volume == first.volume }) else {
      throw ControlError("\(directory) contains storage nodes of several volumes; keep only those of one cluster in it")
    }
    return (disks, isEncrypted)
  }

  /// Returns the directories that have the files of a storage node, each only once.
  private static func nodeDirectories(in directory: String) -> [String] {
    var (found, level, seen): ([String], [String], Set<String>) = ([], [directory], [])
    for _ in 0...depth {
      level = level.filter { seen.insert(URL(fileURLWithPath: $0).resolvingSymlinksInPath().path).inserted }
      level = level.flatMap { path -> [String] in
        let names: [String] = Files.names(in: path).sorted()
        guard !names.contains("\(StorageFile.journalA)"), !names.contains("\(StorageFile.journalB)") else {
          found.append(path)
          return []
        }
        // A backup can have very many files.
        return names.contains("histories") ? [] : names.map { "\(path)/\($0)" }
      }
    }
    return found
  }

  // MARK: Backups

  /// The names of the keys that may be needed to read the cluster's backup and those from which it inherits pages.
  private var keyNames: [String] { (file?.keyNames ?? []) + keys }

  /// Returns the last commit in the cluster's own backup, or nil if it has no backup that can be read.
  ///
  /// - Parameter state: A state of the volume, which identifies the backup.
  package func lastArchivedCommit(of state: SalvagedState?) -> (point: ArchivedPoint, history: BackupHistory)? {
    guard let file, file.backupTo != ClusterFile.noBackup else { return nil }
    // Without the lineage, the directory's own record or the cluster's name identifies the backup.
    let lineage: VolumeLineage? = (try? state?.page(VolumeLineage.page)).flatMap { try? VolumeLineage(decoding: $0) }
    let name: String? =
      BackupState.load(from: directory)?.history ?? lineage.map { hexadecimal($0.history, digits: 16) }
    do {
      let backup: BackupSource = try BackupSource(directory, named: name, keys: keys, onNote: onNote)
      return (try backup.lastArchivedCommit(), backup.history)
    } catch {
      onNote("warning: the backup may have newer commits, but it could not be read: \(error)")
      return nil
    }
  }

  /// Opens the commit from which a clone, or an unfinished restore or backtrack, inherits pages.
  func open(_ inheritance: Inheritance, movedTo sources: [BackupDestination]) throws -> PastVolume {
    let keyring: Keyring = try KeyName.keyring(nil, others: keyNames)
    let own: BackupDestination = try (file?.backup(in: directory).place ?? .beside(directory)).using(keyring)
    let saved: [BackupDestination] = file?.sourceDestinations(in: directory) ?? []
    let known: [BackupDestination] = [own] + sources + saved + [.beside(directory), .ofAnyKind]
    let places: KnownPlaces = KnownPlaces(known.map { $0.using(keyring) })
    let origin: VolumeOrigin = try VolumeOrigin(decoding: inheritance.origin)
    return try wait { try await places.open(origin, own: own) }
  }
}
