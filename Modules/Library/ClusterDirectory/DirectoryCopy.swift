import Borealis
import BorealisParsing
import BorealisSystem
import Foundation

/// The files of a cluster directory that are kept in shared storage, so that another machine can take over the cluster.
struct DirectoryCopy: Codable, Equatable, Sendable {
  var format = 1
  /// Distinguishes this cluster from an earlier or later one in the same location.
  var identity = UUID().uuidString
  /// The text of `cluster.json`.
  var cluster = ""
  /// The texts of the files in the servers' folder `secrets`, by name.
  var secrets: [String: String] = [:]
  /// The text of `usage.json`, or nil if it does not exist yet.
  var usage: String?
  /// The text of `definition.json`, the directory's copy of the cluster definition, or nil if it does not exist yet.
  var definition: String?

  init() {}
  /// Reads a copy that was found at `place`.
  init(_ text: String, at place: String) throws(ControlError) {
    self = try StoredJSON.decode(
      text, at: place, advice: "remove it, and start the cluster on a machine where the cluster directory is intact")
  }

  var text: String { JSONText.encode(self, .pretty) + "\n" }

  /// The parsed contents of `cluster`.
  func file(at place: String) throws(ControlError) -> ClusterFile {
    try ClusterFile.read(Data(cluster.utf8), path: place)
  }

  /// Returns the text of a directory's `cluster.json`, or nil if it is missing or is not text.
  static func cluster(in directory: String) -> String? {
    FileManager.default.contents(atPath: ClusterFile.path(in: directory)).flatMap { TextFile.text($0) }
  }
  private static func servers(of file: ClusterFile, in directory: String) -> ServerSecrets {
    ServerSecrets(in: file.serverFolder(in: directory))
  }
  static func secrets(of file: ClusterFile, in directory: String) -> [String: String] {
    servers(of: file, in: directory).read(asStored: true)
  }

  /// Updates the copy from a directory.
  ///
  /// If a file is missing or invalid, the copy keeps its previous text, except for the two temporary files of a
  /// password change.
  mutating func update(from directory: String) {
    if let text = Files.text(of: UsageFile.path(in: directory)), text != usage,
      (try? UsageFile.load(from: directory)) != nil
    {
      usage = text
    }
    // `definition.json` is read before `cluster.json`, so that its copy is never the newer of the two. Otherwise, a
    // cluster that starts from this copy would mistake the outdated values in `cluster.json` for a user's edits, and
    // would undo the latest revision.
    let state = Files.text(of: DefinitionState.path(in: directory))
    guard let text = Self.cluster(in: directory), let file = try? ClusterFile.read(Data(text.utf8), path: ""),
      file.storage != nil
    else { return }
    cluster = text
    definition = state ?? definition
    let found = Self.secrets(of: file, in: directory)
    // The two files below exist only while a password is being set, so their deletion must be copied too. Finding the
    // password shows that they are not missing merely because the whole folder is lost.
    if found["superuser-password"] != nil {
      let files = Self.servers(of: file, in: directory)
      for name in [ServerSecrets.unsetMark, ServerSecrets.pendingName] where files.isAbsent(name) {
        secrets[name] = nil
      }
    }
    secrets.merge(found) { $1 }
  }

  /// Replaces a directory's secrets with those of this copy; durable on return.
  func writeSecrets(of file: ClusterFile, in directory: String) throws(SystemError) {
    guard IdentifierRules.problem(of: file.identifier) == nil else { return }
    try Self.servers(of: file, in: directory).write(secrets, asStored: true)
  }
}
