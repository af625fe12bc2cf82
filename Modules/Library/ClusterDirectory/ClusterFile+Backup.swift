import Borealis
import BorealisS3
import BorealisSystem
import Foundation

extension ClusterFile {
  /// The value of `backupTo` that disables the backup.
  public static let noBackup = "none"

  /// Returns the backup configuration of the cluster in `directory`.
  public func backup(in directory: String) throws(ControlError) -> Backup {
    var backup = backupTo == Self.noBackup ? Backup.off : Backup(window: .days(backupDays ?? 1))
    if let backupTo, backup.isOn { backup.place = try destination(backupTo, in: directory) }
    backup.sources = (ProgramObjects.of(directory)?.sources ?? []) + sourceDestinations(in: directory) + [.ofAnyKind]
    backup.onPosition = { BackupState.record(history: $0, end: $1, in: directory) }
    return backup
  }
  private func destination(_ location: String, in directory: String) throws(ControlError) -> BackupDestination {
    if let given = ProgramObjects.of(directory)?.backup, given.location == location {
      guard let files = given.storedSink as? DirectoryBackupSink else { return given }
      return given.replacingSink(with: files.recordingMount(in: directory))
    }
    guard program?.contains("backupTo") != true else {
      throw ControlError(
        "only the Swift program that runs the cluster in \(directory) can open its backup; to restore it, pass its "
          + "`BackupDestination` to `Deployment.restore`")
    }
    if location.contains("://") { return try BackupDestination(saved: location) }
    // A relative path in the file starts at the cluster's directory.
    return .directory(
      location.hasPrefix("/") ? location : "\(directory)/\(location)", capacity: nil, ofClusterIn: directory)
  }

  /// Returns the value of `backupTo` for a destination that a user has specified; blocks.
  ///
  /// Missing S3 credentials are an error only for a new destination. A systemd unit repeats `--backup-to` at every
  /// start, which must succeed even while the credentials are unavailable.
  func backupLocation(for written: String) throws(ControlError) -> String {
    if let moved = movedLocation(written) { return moved }
    return written == Self.noBackup ? written : try BackupDestination(written: written).location
  }
  /// Returns the full S3 location of `written` if it has the bucket and prefix of `backupTo`, and nil otherwise.
  ///
  /// Such a location counts as the same destination even if its S3 endpoint differs, because the S3 server may have
  /// moved.
  private func movedLocation(_ written: String?) -> String? {
    #if S3
      if let given = try? S3Location(written ?? ""), let saved = try? S3Location(backupTo ?? ""),
        given.hasAddress(of: saved)
      {
        return given.completed(by: AWSSettings(ProcessInfo.processInfo.environment), saved: saved).text
      }
    #endif
    return nil
  }
  /// Refuses invalid backup settings, and a change after which spooled commits would not reach their backup; blocks.
  func checkBackupChange(from old: ClusterFile, in directory: String) throws(ControlError) {
    if backupSpool == true, old.backupSpool != true, backupTo == nil || backupTo == Self.noBackup {
      throw ControlError("--backup-spool requires a backup destination; specify one with --backup-to")
    }
    if backupTo != old.backupTo { try checkKeyLocation(in: directory) }
    let isNewDestination = backupTo != old.backupTo && old.movedLocation(backupTo) == nil
    guard old.backupSpool == true, isNewDestination || backupSpool != true, Self.hasSpooled(in: directory) else {
      return
    }
    throw ControlError(
      """
      cannot change the backup settings: \(directory)/spool contains commits that have not reached \
      \(old.backupTo ?? "the backup"); run the cluster with its current settings until `borealis status` \
      shows no backlog, or remove the spool directory to discard that part of the backup
      """)
  }
  /// A note for the user if the environment names an S3 endpoint that `backupTo` does not contain; blocks.
  package var noteOnBackupEndpoint: String? {
    #if S3
      guard let saved = backupTo.flatMap({ try? S3Location($0) }), let plain = try? S3Location(saved.address) else {
        return nil
      }
      let settings = AWSSettings(ProcessInfo.processInfo.environment)
      let named = plain.completed(by: settings)
      let option = "--backup-to \(ShellWord.quoted(saved.address))"
      guard named.endpoint != nil, named.text != saved.completed(by: settings).text || !saved.namesStore else {
        return nil
      }
      return saved.namesStore
        ? "note: the backup goes to \(saved.text), whatever the AWS settings say; if the store has moved, pass \(option)"
        : "note: cluster.json does not say which S3 store holds the backup; pass \(option) once to save the endpoint"
    #else
      return nil
    #endif
  }

  /// Puts the spool in front of the backup destination, if the spool is enabled.
  ///
  /// The spool starts forwarding at once, so only the process that runs the cluster may call this.
  package func addSpool(to configuration: inout ClusterConfiguration, in directory: String) {
    // A directory sink records the mount point of its file system at its first use, so that it does not write to the
    // wrong disk after an unmount. A host would not use the sink until it is assigned the writer, and the mount could
    // be gone by then. This listing makes the sink record the mount point now. An error is ignored, because the next
    // use of the sink reports a problem that persists.
    if host != nil, let sink = configuration.backup.place?.storedSink as? DirectoryBackupSink {
      Task { _ = try? await sink.list("histories/", after: nil, limit: 1) }
    }
    guard backupSpool == true, let place = configuration.backup.place else { return }
    configuration.backup.place = place.spooled(in: Self.spool(in: directory))
  }
  /// Returns whether the spool has objects that the destination lacks; blocks.
  ///
  /// Names that begin with `zz.` are ignored, because they hold the spool's own state and are not backup objects. The
  /// result is true if the spool cannot be read, because it may then hold objects that the destination lacks.
  package static func hasSpooled(in directory: String) -> Bool {
    guard let spool = opendir(directory + "/spool") else { return errno != ENOENT && errno != ENOTDIR }
    closedir(spool)
    return Files.names(in: directory + "/spool").contains { !$0.hasPrefix(".") && !$0.hasPrefix("zz.") }
  }
  private static func spool(in directory: String) -> any BackupSink {
    let tenth = DirectoryBackupSink.bytesOfDisk(at: directory).map { ByteCount($0 / 10) }
    return BackupDestination.directory(directory + "/spool", capacity: tenth).sink
  }
}

extension BackupDestination {
  /// Opens a destination that a user has specified: `s3://bucket/prefix`, or a directory.
  ///
  /// The call blocks while it obtains S3 credentials, and fails if there are none.
  public init(written address: String) throws(ControlError) { try self.init(address, deferringCredentials: false) }
  /// Opens a destination that is already in use; without S3 credentials, its calls fail until they appear.
  package init(saved location: String) throws(ControlError) { try self.init(location, deferringCredentials: true) }

  private init(_ address: String, deferringCredentials: Bool) throws(ControlError) {
    if let registered = try PluginRegistry.destination(address) {
      self = registered
      return
    }
    guard address.contains("://") else {
      self = .directory(address)
      return
    }
    guard address.hasPrefix("s3://") || address.hasPrefix("s3+") else {
      throw ControlError("invalid backup destination '\(address)'; specify a directory or s3://bucket/prefix")
    }
    #if S3
      do throws(BackupSinkError) { self = try .s3(address, deferringCredentials: deferringCredentials) } catch {
        // The message omits an invalid address, because it may contain a secret.
        throw ControlError(error.code == .invalid ? error.detail : "\(address): \(error.detail)")
      }
    #else
      throw ControlError(
        "cannot access \(address): this program was built without the trait S3; build it with `make tool`")
    #endif
  }
  /// An empty destination that only serves to open other destinations by their addresses, such as a clone's source.
  public static var ofAnyKind: BackupDestination {
    BackupDestination("any", sink: InMemoryBackupSink(capacity: 0)) {
      $0.hasPrefix("memory:") ? nil : try? BackupDestination(saved: $0)
    }
  }
}
