import BorealisSystem

/// An empty file with a random name, by which the machines of a service recognize their shared backup destination.
///
/// A path alone does not identify a directory on several machines. Where nothing is mounted, or another file system,
/// the same path leads to a directory without the mark.
package struct DestinationMark: Equatable, Sendable {
  /// The prefix of the marks' object names in a destination.
  package static let prefix: String = "service/marks/"
  private static let required: Callback<@Sendable () -> [DestinationMark]> = Callback()

  /// The absolute path of the destination, which has one folder for each backup.
  package let destination: String
  package let name: String

  package init(destination: String, name: String) { (self.destination, self.name) = (destination, name) }

  package var path: String { "\(destination)/\(Self.prefix)\(name)" }

  /// Makes every `DirectoryBackupSink` of this process refuse the backups of a destination while its mark is missing.
  ///
  /// `marks` is called before each access, and may block.
  package static func require(_ marks: @escaping @Sendable () -> [DestinationMark]) { required.current = marks }

  /// Returns why the backup in a folder must not be used now, or nil; blocks.
  package static func problem(ofBackupIn folder: String) -> String? {
    problem(ofBackupIn: folder, among: required.current?() ?? [])
  }
  package static func problem(ofBackupIn folder: String, among marks: [DestinationMark]) -> String? {
    let parent: String = Files.parent(of: folder)
    guard let mark = marks.first(where: { $0.destination == parent }) ?? marks.first(where: { $0.leads(to: parent) }),
      !Files.exists(mark.path)
    else { return nil }
    return "\(mark.destination) is not the service's backup destination on this machine, because \(mark.path) is "
      + "missing; mount the shared directory there"
  }
  /// Returns whether the destination leads to a directory through symbolic links.
  private func leads(to directory: String) -> Bool {
    guard let resolved = realpath(destination, nil) else { return false }
    defer { free(resolved) }
    return String(cString: resolved) == directory
  }
}
