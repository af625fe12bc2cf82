import BorealisEncryption
import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl
import BorealisSystem
import Foundation

/// A backup that a user has named by its cluster's directory or by its destination.
///
/// All calls block.
package struct BackupSource: Sendable {
  /// What is known about the last commit of the backup's cluster.
  private enum End {
    /// Nothing is known beyond what the backup contains.
    case unknown
    /// The cluster is running, and has not confirmed that its latest commits are archived.
    case running
    /// The running cluster has archived everything up to here.
    case archived(BackupEnd)
    /// The cluster has stopped at this LSN.
    case stopped(LSN)
    /// The cluster may have commits that the backup lacks, for this reason.
    case incomplete(String)
  }
  /// Receives a note or a warning for the user.
  package typealias Listener = @Sendable (String) -> Void

  package let history: BackupHistory
  let onNote: Listener
  /// The cluster file, if the user named a cluster directory instead of a destination.
  package let file: ClusterFile?
  /// Further destinations to search if this is the backup of a clone, which depends on the backup of its source.
  let sources: [BackupDestination]
  /// The names of the keys for this backup and for the backups that it depends on, with this backup's key last.
  let keyNames: [String]
  /// The cluster's directory, if it was named and the backup belongs to that cluster.
  private var directory: String?
  private var end = End.unknown
  /// The sources that a Swift program supplies, which are not saved in the file of a new cluster.
  var programSources: [BackupDestination] = []
  /// Throws if the creation of a cluster or of an export has been cancelled.
  package var checkCancellation: @Sendable () throws -> Void = {}
  /// Changes the volume of a new cluster before its first start.
  var editVolume: @Sendable (Volume) throws -> Void = { _ in }
  /// Whether a clone is created even if the destination accepts no hold.
  var mayLackHold: Bool = false

  package var places: KnownPlaces {
    KnownPlaces(([history.place] + programSources + sources + [.ofAnyKind]).map { $0.using(history.place.keys) })
  }
  /// Whether the directory of a running cluster was named.
  var isRunning: Bool { directory.map(ControlClient.isRunning) ?? false }
  /// The LSN at which the cluster has stopped in order, unless another machine or Region can have continued.
  var finalLSN: LSN? {
    guard case .stopped(let lsn) = end, file?.storage == nil, file?.nodes == nil, file?.region == nil else {
      return nil
    }
    return lsn
  }
  private var retention: Duration? { directory == nil ? nil : .days(file?.backupDays ?? 1) }

  /// Opens a destination, or the destination of the cluster in a directory.
  package static func destination(_ written: String, keys: [String] = [], target: String? = nil) throws -> (
    place: BackupDestination, file: ClusterFile?
  ) {
    guard !written.contains("://"), let file = try ClusterFile.load(from: written) else {
      return (try BackupDestination(written: written).using(KeyName.keyring(nil, others: keys, in: target)), nil)
    }
    let keyring = try KeyName.keyring(nil, others: keys + file.keyNames, in: target ?? written)
    return ((try file.backup(in: written).place ?? .beside(written)).using(keyring), file)
  }
  /// Opens the backups that `name` selects in `written`, which is a destination or a cluster directory.
  ///
  /// Without a name, it opens all backups of a destination, but only the cluster's own backup for a directory.
  package static func all(
    _ written: String, named name: String?, sources: [BackupDestination], keys: [String] = [],
    onNote: @escaping Listener = { _ in }
  ) throws -> [BackupSource] {
    let (place, file) = try destination(written, keys: keys)
    let found = try wait { try await BackupHistory.all(in: place) }.filter {
      name == nil ? file == nil : $0.cluster == name
    }
    guard found.count > 1 else {
      return [try BackupSource(written, named: name, sources: sources, keys: keys, onNote: onNote)]
    }
    return found.map { BackupSource($0.history, sources: sources, keys: keys, onNote: onNote) }
  }
  init(_ history: BackupHistory, sources: [BackupDestination], keys: [String], onNote: @escaping Listener) {
    keyNames = keys
    self.history = history
    file = nil
    self.sources = sources
    self.onNote = onNote
  }

  /// Finds a backup.
  ///
  /// - Parameters:
  ///   - written: A cluster directory or a backup destination.
  ///   - name: A cluster's name or a backup's identifier, if the destination has several backups.
  ///   - point: The point that will be resolved; if it is set, a running cluster first archives its commits.
  ///   - sources: The destinations to which the backups that this one depends on have moved.
  ///   - keys: The names of keys for an encrypted backup, besides those in the cluster's file.
  ///   - target: The directory into which a Swift program restores, and to which it has given the keys.
  ///   - onNote: Receives the notes and warnings of this call and of all later ones.
  package init(
    _ written: String, named name: String?, for point: PointInTime? = nil, sources: [BackupDestination] = [],
    keys: [String] = [], target: String? = nil, onNote: @escaping Listener = { _ in }
  ) throws {
    self.onNote = onNote
    let (place, file) = try Self.destination(written, keys: keys, target: target)
    keyNames = keys + (file?.keyNames ?? [])
    self.file = file
    self.sources = sources + (file?.sourceDestinations(in: written) ?? [])
    guard let file else {
      history = try Self.find(name, in: place, onNote)
      return
    }
    let (state, (isUp, status)) = (BackupState.load(from: written), try Self.status(in: written))
    if file.host != nil, file.backupTo == nil {
      try Self.checkHost(file, status, in: written, isRefused: name == nil && point != nil, onNote)
    }
    var own = status?.backup?.history ?? state?.history
    let named = try name.map { try Self.find($0, in: place, onNote) }
    // What the directory records about its last commit is ignored if `name` selects a different backup. It is also
    // ignored if `name` is given and each host has a separate backup, because the writer may now archive to another
    // host's backup.
    if let named, named.identifier != own || file.host != nil && file.backupTo == nil {
      history = named
      return
    }
    directory = written
    // The default destination has the cluster's kept sources, even if its backup is elsewhere.
    programSources = (ProgramObjects.of(written)?.sources ?? []) + (file.backupTo == nil ? [] : [.beside(written)])
    end = isUp ? .running : Self.end(of: file, state, in: written)
    if isUp, let point {
      // The cluster is asked to archive its latest commits. A failure is an error only if the point is `.latest`, or if
      // the reply is needed to identify the history. An earlier point may already be in the backup, so the request is
      // then abandoned after three seconds, in case the archiver is stalled.
      let isNeeded = point == .latest || status?.backup?.history == nil && own == nil
      do {
        let archived = try Self.archive(in: written, seconds: isNeeded ? 0 : 3)
        end = .archived(archived)
        own = hexadecimal(archived.history, digits: 16)
      } catch { if isNeeded { throw Self.notArchived(error, place) } }
    }
    history = try Self.find(own ?? file.identifier, in: place, onNote)
  }
  private static func find(_ name: String?, in place: BackupDestination, _ onNote: Listener) throws -> BackupHistory {
    do { return try wait { try await BackupHistory.find(name, in: place) } } catch {
      for warning in place.sink.warnings { onNote("warning: \(warning)") }
      throw error
    }
  }
  /// Returns whether a process runs the cluster, and its status, which it lacks while it starts or stops.
  private static func status(in directory: String) throws -> (isUp: Bool, status: ClusterStatus?) {
    guard ControlClient.isRunning(directory) else { return (false, nil) }
    var status: ClusterStatus?
    do throws(ControlError) {
      try ControlClient(directory: directory).ask(ControlRequest(.status)) { reply in
        if case .status(let found) = reply { status = found }
      }
    } catch { guard error.reason == .changing else { throw error } }
    return (true, status)
  }
  /// Asks a running cluster to archive all that it has acknowledged; with 0 seconds there is no timeout.
  private static func archive(in directory: String, seconds: Int) throws -> BackupEnd {
    var end: BackupEnd?
    try ControlClient(directory: directory, duringStart: true).ask(ControlRequest(.archive), within: seconds) { reply in
      if case .reply(.archived(let found)) = reply { end = found }
    }
    guard let end else { throw ControlError("the cluster in \(directory) did not report the end of its backup") }
    return end
  }
  private static func notArchived(_ error: any Error, _ place: BackupDestination) -> ControlError {
    ControlError(
      """
      the latest commits could not be archived: \(error). Earlier points that `borealis backups \
      \(ShellWord.quoted(place.address))` lists can still be restored
      """)
  }
  private static func end(of file: ClusterFile, _ state: BackupState?, in directory: String) -> End {
    var isKilled = state != nil && state?.end == nil
    if case .left = ClusterLease.state(of: directory) { isKilled = true }
    // The way in which one host has stopped proves nothing, because the other hosts may have continued to commit.
    guard file.host == nil else { return .unknown }
    if isKilled { return .incomplete("the cluster in \(directory) did not stop gracefully") }
    if let end = state?.end { return .stopped(LSN(end)) }
    return ClusterFile.hasSpooled(in: directory) ? .incomplete("\(directory)/spool is not empty") : .unknown
  }
  /// Refuses or warns about a host's local backup while that host does not run the writer.
  ///
  /// Such a backup lacks all commits since the writer moved to another host.
  private static func checkHost(
    _ file: ClusterFile, _ status: ClusterStatus?, in directory: String, isRefused: Bool, _ onNote: Listener
  ) throws {
    let writer = status?.instances.first(where: \.isWriter)?.host
    guard writer != file.host?.name else { return }
    let limit = "the backup in \(directory) covers only the periods in which this host ran the writer"
    guard let writer, isRefused else {
      return onNote("note: \(limit); the backup of another host may contain later commits")
    }
    throw ControlError(
      """
      \(limit); run this command on host \(writer), which runs the writer now, or select this backup with \
      --backup \(file.identifier)
      """)
  }

  /// Returns the last commit at or before a point in time.
  ///
  /// A backtrack passes false for `needsAllParts`, because it reads only some pages from the backup.
  package func resolve(_ point: PointInTime, needsAllParts: Bool = true) throws -> ArchivedPoint {
    defer { reportWarnings() }
    return try resolve(point, end, needsAllParts: needsAllParts)
  }
  private func resolve(_ point: PointInTime, _ end: End, needsAllParts: Bool = true) throws -> ArchivedPoint {
    func search(head: ArchivePosition? = nil, reaching: LSN = .zero, complete: UInt64? = nil) throws -> ArchivedPoint {
      try wait {
        try await history.resolve(
          point, head: head, reaching: reaching, complete: complete, retention: retention, needsAllParts: needsAllParts)
      }
    }
    switch end {
    case .unknown: return try search()
    case .archived(let archived): return try search(head: archived.head, complete: archived.time)
    case .stopped(let lsn):
      // A stopped cluster commits nothing, so its backup is normally complete up to the present. But if the volume is
      // on remote storage, another machine may have committed more since the cluster in this directory stopped.
      let isFinal = file?.storage == nil && file?.nodes == nil
      return try search(reaching: lsn, complete: isFinal ? SystemClock.wallClock : nil)
    case .incomplete(let reason):
      let found = try search()
      guard point == .latest else { return found }
      throw ControlError(
        """
        the latest commit may be missing from the backup, because \(reason). Start the cluster so that it archives \
        its last commits, or specify lsn:\(found.commit.lsn) for the last commit in the backup (\(utc(found.commit.time)))
        """)
    case .running:
      // If the point is not found, the search is repeated below, after the latest commits are archived.
      if point != .latest, let found = try? search() { return found }
      let archived: BackupEnd
      do { archived = try Self.archive(in: directory ?? "", seconds: 0) } catch {
        throw Self.notArchived(error, history.place)
      }
      guard archived.history == history.number else { return try search() }
      return try resolve(point, .archived(archived), needsAllParts: needsAllParts)
    }
  }
  /// Returns a sentence that says whether `point`, to which `.latest` was resolved, is the cluster's last commit.
  package func describeLatest(_ point: ArchivedPoint) throws(ControlError) -> String {
    switch end {
    case .running, .archived:
      return "It has every commit that was acknowledged before this command began. The cluster is still running, so "
        + "its later commits are missing."
        + (file?.region == nil ? "" : " A secondary Region also lacks the commits that it had not received yet.")
    case .unknown, .stopped, .incomplete: break
    }
    let last: UInt64? = directory.flatMap { BackupState.load(from: $0)?.end }
    guard let last, last >= point.commit.lsn.value else {
      return "This is the last commit in the backup. A cluster that is running or was killed can have later ones, "
        + "which only a command on the directory of its writer can rule out."
    }
    guard last == point.commit.lsn.value else {
      throw ControlError(
        "the cluster stopped at LSN \(last), but its backup ends earlier. Start the cluster so that it archives its "
          + "last commits, or specify lsn:\(point.commit.lsn) for the last commit in the backup")
    }
    // The record of one directory says nothing about the other machines that can open the volume.
    guard file?.host == nil, file?.storage == nil, file?.nodes == nil, file?.region == nil else {
      return "This is the last commit before the writer in this directory was stopped. If a writer has run on another "
        + "machine or in another Region since, that one has later commits."
    }
    return "This is the last commit before the cluster was stopped."
  }
  /// Returns the last commit in the backup, regardless of whether the cluster has later ones that are not archived.
  package func lastArchivedCommit() throws -> ArchivedPoint { try resolve(.latest, .unknown) }

  /// Makes a running cluster list its backup now, so that it learns what a verification has recorded there.
  package func notifyCluster() {
    // After a failure, the cluster finds the records with its next periodic listing.
    if let directory, isRunning { _ = try? Self.archive(in: directory, seconds: 3) }
  }

  package func manifest() throws -> HistoryManifest { try wait { try await history.manifest() } }
  /// Returns the default key for a cluster that is restored from this backup: the backup's key, if it is encrypted.
  package func inheritedKey() throws -> String? { try manifest().isEncrypted ? keyNames.last : nil }
  package func summary() throws -> BackupSummary {
    defer { reportWarnings() }
    return try wait { try await history.summary(retention: retention, places) }
  }
  /// Returns the commits nearest to a point in time, or the largest ones within `span` before and after it.
  package func commits(around moment: PointInTime, count: Int, largestWithin span: Duration?) throws -> [CommitSize] {
    let point = try moment == .latest && !isRunning ? lastArchivedCommit() : resolve(moment)
    let time = if case .time(let time) = moment { time } else { point.commit.time }
    let times = span.map { (time - min(time, $0.nanoseconds))...(time + min(.max - time, $0.nanoseconds)) }
    return try wait {
      try await history.commitSizes(around: point, count: count, largestIn: times, retention: retention)
    }
  }
  /// Returns the definition of the backup's cluster, or nil if neither its directory nor the backup has one.
  package func definition() throws -> BackupDefinition? {
    if let file, let directory {
      // A wrong key must be an error here, because the secrets would otherwise be left out of the definition.
      try file.checkKey(in: directory)
      return BackupDefinition(file, in: directory)
    }
    return try wait { try await BackupDefinition.read(from: history) }
  }
  private func reportWarnings() { for warning in history.place.sink.warnings { onNote("warning: \(warning)") } }
}
