import Borealis
import BorealisClusterDirectory
import BorealisService

/// Tells the user how a restored, cloned or salvaged cluster differs from the original.
enum NewClusterReport {
  /// Prints where the cluster in `directory` is backed up, and the settings that differ from those of `original`.
  static func print(_ file: ClusterFile, in directory: String, original: BackupDefinition?, isReplacement: Bool) throws
  {
    let backup = try file.backup(in: directory)
    let place = backup.place ?? .beside(directory)
    Swift.print(
      !backup.isOn
        ? "The cluster is not backed up."
        : backup.place == nil
          ? "The cluster is backed up to \(place.address), which would be lost with its directory; use --backup-to to "
            + "choose another destination."
          : "The cluster is backed up to \(place.address), in a new backup of its own.")
    let differences =
      original?.differences(of: file, isReplacement: isReplacement) ?? [
        "The source has no cluster definition, so the instances, endpoints and parameters have their defaults."
      ]
    Swift.print(differences.isEmpty ? "Nothing differs from the original." : "Differences from the original:")
    for difference in differences { Swift.print("  - \(printable(difference))") }
    if original?.original.engineParameters["wal_level"] == "logical" {
      Swift.print(
        "The original's replication slots cannot be used here, so their consumers need a new copy of the data.")
    }
  }
}
