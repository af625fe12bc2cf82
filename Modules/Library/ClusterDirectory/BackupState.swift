import Borealis
import BorealisParsing
import BorealisSystem
import Foundation

/// The file `backup.state`, which tells commands about the backup of a cluster that is not running.
package struct BackupState: Codable, Equatable, Sendable {
  private var format = 1
  /// The identifier of the volume's backup history, or nil if the backup destination has never responded.
  package var history: String?
  /// The volume's last LSN, or nil if the writer is running or did not stop gracefully.
  package var end: UInt64?

  package static func path(in directory: String) -> String { directory + "/backup.state" }

  /// Reads the file, and returns nil if it is absent or cannot be understood; blocks.
  package static func load(from directory: String) -> BackupState? { load(file: path(in: directory)) }

  /// Reads a copy of the file; blocks.
  package static func load(file: String) -> BackupState? {
    let state = try? JSONDecoder().decode(Self.self, from: Data(Files.bytes(of: file)))
    return state?.format == 1 ? state : nil
  }
  /// Updates the file; blocks.
  ///
  /// A failure must not stop the database. The file is then removed if possible, so that it does not stay outdated.
  package static func record(history: String?, end: LSN?, in directory: String) {
    let known = load(from: directory)
    var state = BackupState()
    state.history = history ?? known?.history
    state.end = end?.value
    guard state != known else { return }
    do throws(SystemError) {
      try Files.write(JSONText.encode(state) + "\n", to: path(in: directory), mode: 0o600)
    } catch { Files.removeAll(path(in: directory)) }
  }
}

extension ClusterFile {
  /// Returns the destinations in the setting `backupSources`, in which a clone looks for the backup that it reads from.
  ///
  /// A relative path starts at `directory`, and a destination that cannot be opened is left out.
  package func sourceDestinations(in directory: String) -> [BackupDestination] {
    (backupSources ?? []).compactMap {
      try? BackupDestination(saved: $0.hasPrefix("/") || $0.contains("://") ? $0 : "\(directory)/\($0)")
    }
  }
}
