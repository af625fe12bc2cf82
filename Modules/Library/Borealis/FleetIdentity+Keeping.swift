import BorealisFileMetadataStore
import BorealisMetadataStore
import BorealisCore
import BorealisStorageBackend
import BorealisStorageFleet
import BorealisSystem

extension FleetIdentity {
  /// Returns the absolute path of a directory, which stays valid if the working directory changes.
  static func absolutePath(_ directory: String) -> String {
    guard let path = realpath(directory, nil) else { return directory }
    defer { free(path) }
    return String(cString: path)
  }

  /// Restores `volume.id`, `volume.meta` and the node markers if they are deleted while the storage nodes run.
  ///
  /// Without `volume.id` and `volume.meta`, the next start would mistake the volume for a different or new one. A
  /// marker file in the subdirectory `nodes` records that a node has stored data, so that a node that has lost its disk
  /// is not mistaken for a new one.
  ///
  /// Nothing is created if the directory itself is missing, because it may have been moved. The returned events report
  /// each restored or lost file.
  static func keep(
    _ volume: VolumeID, _ nodes: [NodeID], _ metadataStore: FileMetadataStore, in directory: String
  ) -> [StorageFleetEvent] {
    if access(directory, F_OK) != 0 {
      return errno == ENOENT
        ? [.fileLost(directory, reason: "it was deleted or moved while the volume was in use")] : []
    }
    var events: [StorageFleetEvent] = []
    func restore(_ path: String, _ write: () throws -> Void) {
      do {
        try write()
        events.append(.fileRestored(path))
      } catch { events.append(.fileLost(path, reason: "\(error)")) }
    }
    let identity = directory + "/volume.id"
    if isMissing(identity) { restore(identity) { try write(volume.value, to: identity) } }
    let marks = directory + "/nodes"
    let unmarked = nodes.filter { !isFormatted($0, in: directory) }
    if !unmarked.isEmpty { restore(marks) { for node in unmarked { try setFormatted(node, in: directory) } } }
    do throws(MetadataStoreError) {
      if let path = try metadataStore.restoreIfDeleted() { events.append(.fileRestored(path)) }
    } catch {
      events.append(.fileLost("\(directory)/volume.meta", reason: error.detail))
    }
    return events
  }

  /// Returns `volume.id` and `volume.meta` as files that a scrub verifies; blocks.
  static func requiredFiles(_ volume: VolumeID, _ metadataStore: FileMetadataStore, in directory: String)
    -> [RequiredFile]
  {
    let metadata = RequiredFile(directory + "/volume.meta") {
      _ = try metadataStore.load()
    } restore: {
      try metadataStore.restoreIfDamaged()
    }
    let path: String = directory + "/volume.id"
    let identity = RequiredFile(path) {
      guard try read(path) == volume else { throw SystemError(.file, path, "it does not name this volume") }
    } restore: {
      // If the directory now belongs to another volume, its files must stay as they are.
      guard try FileMetadataStore(directory: directory).load()?.volume == volume else { return }
      try Files.write(text(of: volume.value), to: path, mode: 0o644)
    }
    return [metadata, identity]
  }

  private static func isMissing(_ path: String) -> Bool { access(path, F_OK) != 0 && errno == ENOENT }
}
