import BorealisFileSystem
import BorealisSystem

/// Turns `full_page_writes` on as soon as the WAL leaves the cluster, because other disks can tear a page.
///
/// The volume's empty file `/page-images` keeps it on while a standby is away. A rewind removes the file, because no
/// standby can follow the new timeline. All calls block.
enum PageImages {
  private static let (file, nextFile): (FileName, FileName) = ("page-images", "page-images.next")
  /// Selects whether the WAL is archived, or is streamed or kept for a physical client other than a reader.
  static let query: String = """
    SELECT current_setting('archive_mode') <> 'off'
      OR EXISTS (SELECT FROM pg_replication_slots WHERE slot_type = 'physical')
      OR EXISTS (SELECT FROM pg_stat_replication r JOIN pg_stat_get_activity(NULL) a USING (pid)
        WHERE a.datid IS NULL AND r.state <> 'startup' AND r.usename <> '\(ClusterRole.name)')
    """

  /// Returns whether a line of the log says that a base backup begins, which may end before the next query.
  ///
  /// The server logs whole pages while the backup runs, which leaves time to change the parameter.
  static func isBaseBackup(_ line: String) -> Bool {
    guard !line.hasPrefix("\t"), let process = line.firstRange(of: "] ")?.upperBound else { return false }
    return line[process...].hasPrefix("walsender LOG:  received replication command: BASE_BACKUP")
  }
  /// Returns whether a writer needs the parameter from its first record on.
  static func areNeeded(by configuration: ServerConfiguration, on files: VolumeFileSystem) throws(FileSystemError)
    -> Bool
  {
    let altered: Substring? = configuration.alteredSettings.last { $0.name.lowercased() == "archive_mode" }?.value
    let mode: String = altered?.filter { $0 != "'" } ?? configuration.parameters["archive_mode"] ?? "off"
    let archives: Bool = !["off", "false", "no", "0"].contains(mode.lowercased())
    return try files.has("/\(file)") || archives || configuration.requirements.hasPhysicalSlots
  }
  static func forget(on files: VolumeFileSystem) throws(FileSystemError) {
    try files.replaceRootFile(file, with: nil, through: nextFile)
  }

  /// Turns the parameter on for a running writer and for all its successors, and returns whether it was off.
  @discardableResult
  static func begin(on server: PostgreSQLServer, _ files: VolumeFileSystem) throws -> Bool {
    try server.replication.hasPageImages.withLock { isDone in
      guard !isDone else { return false }
      if try !files.has("/\(file)") { try files.replaceRootFile(file, with: "", through: nextFile) }
      try server.logPageImages()
      isDone = true
      return !server.configuration.logsPageImages
    }
  }
  /// Makes each base backup of a server that has just been launched turn the parameter on.
  static func awaitBaseBackup(of server: PostgreSQLServer, _ files: VolumeFileSystem) {
    server.replication.onBaseBackup.current = { [weak server] in
      guard let server else { return }
      _ = WorkerThread {
        do { try begin(on: server, files) } catch {
          // The backup would not be safe, so it must not succeed.
          server.configuration.onLog("[\(getpid())] borealis WARNING:  full_page_writes cannot be turned on: \(error)")
          server.beginStop()
        }
      }
    }
  }
}
