import Borealis
import BorealisClusterDirectory

extension LifecycleService.Options {
  /// Throws unless all keys work and the backup destination accepts an object; blocks.
  package func probe() throws {
    for key in keys.values.sorted() { _ = try platform.fingerprint(ofKey: key) }
    guard let backupDestination else { return }
    let destination: String = try BackupDestination(written: backupDestination).location
    let place = try BackupDestination(saved: ServiceDirectory.location(of: "service", inDestination: destination))
    try CatalogArchive(place: place).withProbe(of: randomName()) { _ in }
  }
}
