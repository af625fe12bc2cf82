import BorealisFileMetadataStore
import BorealisMetadataStore
import BorealisCore
import BorealisStorageBackend
import BorealisStorageFleet
import BorealisSystem

extension FleetIdentity {
  /// A directory's path from the root: a process may change the directory that it works in.
  static func whole(_ directory: String) -> String {
    guard let path = realpath(directory, nil) else { return directory }
    defer { free(path) }
    return String(cString: path)
  }

  /// Writes anew what was deleted of the files beside the nodes' directories while those nodes run, and says so.
  ///
  /// Without them the next start would take the volume for another one, or for a new one, and nodes that have lost
  /// their disks for new nodes. Where the directory itself is gone, nothing is made: it may have been moved.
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
  private static func isMissing(_ path: String) -> Bool { access(path, F_OK) != 0 && errno == ENOENT }
}
