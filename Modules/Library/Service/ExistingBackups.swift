import Borealis
import BorealisClusterDirectory
import BorealisSystem

/// Warns when a new, empty cluster is created although a backup of a cluster with its name exists.
enum ExistingBackups {
  /// Prints the warning at a cluster's first start, unless the destination fails or is slow.
  static func warn(about file: ClusterFile, to backup: Backup, in directory: String) async {
    // `isBegun` is true until the first start is complete. A host or a secondary Region gets no warning, because it
    // joins a cluster that is expected to have a backup.
    guard file.isBegun == true, file.host == nil, file.region?.follow == nil, backup.isOn else { return }
    let place = backup.place ?? .beside(directory)
    let all = await withTimeout(milliseconds: 10_000) { (try? await BackupHistory.all(in: place)) ?? [] } ?? []
    let own = await onThread { BackupState.load(from: directory)?.history }
    let found = all.filter { $0.cluster == file.identifier }.map(\.history.identifier).filter { $0 != own }
    guard !found.isEmpty else { return }
    LineWriter.errors.add(
      """
      warning: this command creates a new, empty cluster, but \(place.address) already contains a backup of a cluster \
      named '\(file.identifier)' (\(found.joined(separator: ", "))), which is left unchanged. To get that data back, \
      stop this cluster and run `borealis restore \(ShellWord.quoted(place.address)) NEW_DIRECTORY --replace --backup \
      \(found.count == 1 ? found[0] : "IDENTIFIER")`
      """)
  }
}
