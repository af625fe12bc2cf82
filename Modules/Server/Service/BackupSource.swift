import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl
import BorealisSystem
import Foundation

/// A backup as people name it: by the directory of its cluster, or by its place.
package struct BackupSource: Sendable {
  package let history: BackupHistory
  /// The cluster's file, where its directory was named.
  package let file: ClusterFile?
  /// Where the backup ended when its running cluster was asked; nil where none runs, or it was not asked.
  private let end: BackupEnd?
  package var places: KnownPlaces { KnownPlaces([history.place, .ofAnyKind]) }

  /// Finds the backup; blocks.
  ///
  /// - Parameters:
  ///   - name: a cluster's name or a backup's identifier, where the place has several.
  ///   - isCompleted: a cluster that runs first sends all that it has acknowledged.
  package init(_ written: String, named name: String?, isCompleted: Bool = true) throws {
    file = written.contains("://") ? nil : try ClusterFile.load(from: written)
    guard let file else {
      let place = try BackupDestination(written: written)
      (history, end) = (try wait { try await BackupHistory.find(name, in: place) }, nil)
      return
    }
    let place = try file.backup(in: written).place ?? .beside(written)
    var (end, running): (BackupEnd?, String?) = (nil, nil)
    if file.host != nil, file.backupTo == nil {
      try Self.checkHost(file, in: written, isRefused: name == nil && isCompleted)
    }
    if name == nil, ControlClient.isRunning(written) {
      try ControlClient(directory: written).ask(ControlRequest(isCompleted ? .archive : .status)) { reply in
        switch reply {
        case .reply(.archived(let found)): (end, running) = (found, hexadecimal(found.history, digits: 16))
        case .status(let status): running = status.backup?.history
        default: break
        }
      }
    } else if case .left = ClusterLease.state(of: written) {
      tell("note: the cluster was killed; its last few seconds of commits will reach the backup when it is restarted")
    } else if name == nil, ClusterFile.hasSpooled(in: written) {
      tell(
        """
        note: the latest commits are still in the cluster's spool; they will reach the backup when the cluster is \
        restarted
        """)
    }
    let wanted = name ?? running ?? file.identifier
    (history, self.end) = (try wait { try await BackupHistory.find(wanted, in: place) }, end)
  }
  /// A host's own backup ends where the writer has left it, which must not pass for the cluster's latest state.
  private static func checkHost(_ file: ClusterFile, in directory: String, isRefused: Bool) throws {
    var writer: String?
    if ControlClient.isRunning(directory) {
      try ControlClient(directory: directory).ask(ControlRequest(.status)) { reply in
        if case .status(let status) = reply { writer = status.instances.first { $0.role == "writer" }?.host }
      }
    }
    guard writer != file.host?.name else { return }
    let limit = "the backup in \(directory) covers only the periods in which this host ran the writer"
    guard let writer, isRefused else {
      return tell("note: \(limit); the backup of another host may contain later commits")
    }
    throw ControlError(
      """
      \(limit); run this command on host \(writer), which runs the writer now, or select this backup with \
      --backup \(file.identifier)
      """)
  }

  /// The last commit at or before a moment; blocks.
  package func resolve(_ point: PointInTime) throws -> ArchivedPoint {
    try wait { try await history.resolve(point, head: end?.head, complete: end?.time) }
  }

  /// Makes the directory of a new cluster that shows `point`; blocks.
  ///
  /// Nothing is copied, and nothing is started.
  ///
  /// The directory appears whole or not at all.
  /// - Parameters:
  ///   - described: the new cluster; it gets the backup's engine, and the parameters of the cluster that was named.
  ///   - isCopied: the cluster copies all pages once it runs, and then stands on its own.
  ///   - isLive: PostgreSQL goes on with the subscriptions and the archiving of the original.
  ///   - storage: the place of the volume, where `described` names one.
  ///   - expires: when the hold on the backup ends by itself, in nanoseconds since 1970.
  @discardableResult
  package func makeCluster(
    _ described: ClusterFile, in directory: String, at point: ArchivedPoint, isCopied: Bool, isLive: Bool = false,
    storage: StorageAddress? = nil, expires: UInt64 = .max
  ) throws -> VolumeOrigin {
    let path = URL(fileURLWithPath: directory).standardizedFileURL.path
    guard Files.names(in: path).isEmpty else {
      throw ControlError("cannot create the cluster: \(directory) is not empty; specify a new directory")
    }
    let card = try wait { try await history.card() }
    var new = described
    (new.engine, new.parameters, new.isBegun) = (card.engine, file?.parameters, nil)
    if card.engine == "postgresql", !isLive {
      new.parameters = (new.parameters ?? [:]).merging(["archive_mode": "off", "max_logical_replication_workers": "0"])
      { $1 }
    }
    var plain = new
    plain.engine = "sqlite"
    let configuration = try plain.configuration(in: path)
    try configuration.validate()
    guard card.pageSize == configuration.storage.nodes.pageSize else {
      throw ControlError(
        "the command line cannot restore a backup with \(card.pageSize)-byte pages; use `Cluster.restore` in Swift")
    }
    let begun = path + ".new"
    guard !Files.exists(begun) else {
      throw ControlError("\(begun) already exists, possibly from an interrupted restore; remove it and try again")
    }
    try ClusterDirectory.prepare(begun)
    defer { Files.removeAll(begun) }
    let shared = try storage.map { try SharedDirectory.takeEmpty($0, for: begun, configuration.storage.replication) }
    defer { shared?.storage.release() }
    let owner = "\(new.identifier) in \(path)"
    let origin = try wait {
      try await history.origin(at: point, for: owner, isCopied: isCopied, expires: expires, places)
    }
    do {
      var unmade = new
      unmade.isBegun = true
      let fleet = try new.nodes == nil ? shared?.fleet(configuration.storage) : unmade.openNodes(in: begun)
      try makeVolume(configuration.storage, in: begun, on: fleet, from: origin)
      try new.save(in: begun)
      try shared?.store()
      try Files.move(begun, to: path)
    } catch {
      try? shared?.storage.remove()
      release(origin)
      throw error
    }
    return origin
  }
  private func makeVolume(
    _ storage: Storage, in directory: String, on given: StorageFleet?, from origin: VolumeOrigin
  ) throws {
    let fleet =
      try given
      ?? StorageFleet.files(
        at: directory, policy: storage.replication, spares: storage.spares, configuration: storage.nodes)
    defer { fleet.stop() }
    var (access, options) = (fleet.access, storage.volume)
    access.findOrigins(in: places, own: nil)
    options.policy = storage.replication
    let volume = try Volume.create(on: access, options: options)
    defer { volume.close() }
    try volume.inherit(origin.encoded)
  }
  /// Ends the hold of a cluster that is gone, as far as the backup can be reached.
  package func release(_ origin: VolumeOrigin) {
    try? wait { try await history.release(origin.hold, at: origin.position, places) }
  }
}
