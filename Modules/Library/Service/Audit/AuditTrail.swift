import Borealis
import BorealisClusterDirectory
import BorealisEncryption
import BorealisSystem
import Foundation

/// One line of an audit trail.
public struct AuditRecord: Codable, Equatable, Sendable {
  /// The time in nanoseconds since 1970.
  public package(set) var time = SystemClock.wallClock
  /// The kind of the record: `request`, `succeeded`, `failed`, `refused`, `sql`, `gap` or `retention`.
  ///
  /// A `gap` stands for records that could not be written, and `retention` for the deletion of expired records.
  public package(set) var kind: String
  /// Who has made the request.
  public package(set) var caller: String
  /// The request or the statement.
  public package(set) var text: String
  /// Why the request has failed or was refused.
  public package(set) var error: String?
  /// For `retention`, the number of the first record that is kept.
  var keptFrom: UInt64?
  /// The record's position in its audit chain, or nil until the record is stored in the destination.
  package var number: UInt64?
  /// The SHA-256 of the preceding line of the chain, or nil until the record is stored in the destination.
  var previous: String?

  package init(_ kind: String, caller: String, _ text: String, error: String? = nil) {
    func limited(_ text: String) -> String { String(decoding: text.utf8.prefix(16 << 10), as: UTF8.self) }
    self.kind = kind
    self.caller = limited(caller)
    self.text = limited(text)
    self.error = error.map(limited)
  }
}

/// The audit trail of one cluster directory, or of the API service.
///
/// Any process can append records to the local file `audit/pending`. The method `ship` later numbers them, chains them
/// by hashes, and stores them in the backup destination, outside every backup history. Each object is named
/// `audit/NAME/CHAIN/NUMBER-TIME`, after the trail, the chain, its first record's number and its last record's time.
package final class AuditTrail: Sendable {
  /// What a process needs to know to store and read the trail of a directory.
  package struct Settings: Codable, Equatable, Sendable {
    private var format = 1
    var name: String
    /// The location of the destination, or nil to keep the trail in the directory.
    var location: String?
    var key: String?
    var otherKeys: [String]

    package init(name: String, location: String?, key: String?, otherKeys: [String]) {
      self.name = name
      self.location = location
      self.key = key
      self.otherKeys = otherKeys
    }
  }
  struct State: Sendable {
    /// The number of records that could not be written, and that no `gap` record reports yet.
    var lost = 0
    var lastLoss: (reason: String, at: Instant)?
    var shippingProblem: String?
    /// The name and the sink of the chain to which this process appends, once it has checked that it may do so.
    var chain: (name: String, sink: any BackupSink)?
    var destination: BackupDestination?
  }
  /// The size of `audit/pending` at which records of the kinds `sql`, `refused` and `gap` are no longer appended.
  ///
  /// Other records have twice this limit, so that a flood of statements cannot keep management requests unrecorded.
  static let pendingBytesMax = 64 << 20

  let name: String
  let folder: String
  let secrets: SecretFolder
  let keyring: Keyring?
  let retentionDays: Int
  let state = Guarded(State())
  private let openDestination: @Sendable () throws -> BackupDestination?

  /// Opens the trail of a cluster; nothing is written until there is a record.
  package init(_ file: ClusterFile, in directory: String) throws(ControlError) {
    name = file.identifier
    folder = directory + "/audit"
    secrets = file.secretFolder(in: directory)
    keyring = try file.keyring(in: directory)
    retentionDays = file.auditDays ?? 90
    openDestination = {
      let backup = try file.backup(in: directory)
      return backup.isOn ? backup.place ?? .beside(directory) : nil
    }
  }
  /// Opens the trail of the API service; blocks.
  ///
  /// The settings in `given` are saved and used. If `given` is nil, the settings that were saved earlier are used.
  package init(ofServiceIn directory: String, _ given: Settings? = nil) throws {
    let path = directory + "/audit.json"
    if let given { try Files.write(StoredJSON.encode(given) + "\n", to: path, mode: 0o600) }
    guard let text = Files.text(of: path) else {
      throw ControlError("\(directory) contains neither a cluster nor a service, or it cannot be read; check the path")
    }
    let settings: Settings = try StoredJSON.decode(text, at: path, advice: "restart the service")
    name = settings.name
    folder = directory + "/audit"
    secrets = SecretFolder(directory)
    retentionDays = 90
    keyring = settings.key == nil ? nil : try KeyName.keyring(settings.key, others: settings.otherKeys)
    openDestination = { try settings.location.map { try BackupDestination(saved: $0) } }
  }

  func destination() async throws -> BackupDestination {
    if let known = state.withLock({ $0.destination }) { return known }
    let opened = try await onThread(throwing: { [self] in try openDestination() ?? .directory(folder + "/stored") })
    state.withLock { $0.destination = opened }
    return opened
  }
  /// Why records have been lost in the last hour, or are not in the destination yet.
  package var problem: String? {
    state.withLock { state in
      let loss = state.lastLoss.flatMap {
        SystemClock.now < $0.at.advanced(byMilliseconds: 3_600_000) ? $0.reason : nil
      }
      return loss.map { "audit records were lost: \($0)" } ?? state.shippingProblem
    }
  }

  /// Appends a record, which is durable on return unless it is a statement or a refusal; blocks.
  ///
  /// If the record cannot be written, the audited request still proceeds. A later `gap` record counts such losses.
  package func add(_ record: AuditRecord) {
    do {
      try addGap()
      try append(record)
    } catch { noteLoss("\(error)") }
  }
  package func noteLoss(_ reason: String) {
    state.withLock { ($0.lost, $0.lastLoss) = ($0.lost + 1, (reason, SystemClock.now)) }
  }
  func addGap() throws {
    let (count, reason) = state.withLock { (exchange(&$0.lost, with: 0), $0.lastLoss?.reason) }
    guard count > 0 else { return }
    do { try append(AuditRecord("gap", caller: "", "\(count) records were lost", error: reason), isGap: true) } catch {
      state.withLock { $0.lost += count }
      throw error
    }
  }
  private func append(_ record: AuditRecord, isGap: Bool = false) throws {
    // The first line break ends a line that a crash or a full disk has left incomplete.
    let line = Array(("\n" + (try secrets.sealed(StoredJSON.encode(record) + "\n"))).utf8)
    let isFrequent = record.kind == "sql" || record.kind == "refused"
    try withPending { descriptor, size in
      guard size < (isFrequent || isGap ? 1 : 2) * Self.pendingBytesMax else {
        throw ControlError("\(folder)/pending is full, because the backup destination does not take its records")
      }
      guard write(descriptor, line, line.count) == line.count, isFrequent || flushToDisk(descriptor) == 0 else {
        throw ControlError("cannot write \(folder)/pending; check the free space of its disk")
      }
      // A record that needs no sync may have created the file, so its directory entry may not be durable yet. The
      // directory is therefore synced with every durable record.
      if !isFrequent { try Files.syncDirectory(of: folder + "/pending") }
    }
  }
  /// Runs `body` with the locked file of pending records and its size; blocks.
  func withPending(_ body: (Int32, Int) throws -> Void) throws {
    while true {
      let descriptor = try openOwn("pending", O_WRONLY | O_APPEND)
      defer { Files.closeLocked(descriptor) }
      var (opened, named) = (stat(), stat())
      guard flock(descriptor, LOCK_EX) == 0 || errno != EINTR else { continue }
      // While this call waited for the lock, `ship` may have renamed the file to send it to the destination.
      if fstat(descriptor, &opened) == 0, lstat(folder + "/pending", &named) == 0, opened.st_ino == named.st_ino {
        return try body(descriptor, Int(opened.st_size))
      }
    }
  }
  /// Opens or creates a file in the folder `audit`.
  ///
  /// If this process runs as root, the file is given to the owner of the directory that contains that folder.
  func openOwn(_ name: String, _ flags: Int32) throws(ControlError) -> Int32 {
    if mkdir(folder, 0o700) == 0 {
      assignToDirectoryOwner(folder)
      do throws(SystemError) { try Files.syncNewDirectory(folder) } catch { throw ControlError("\(error)") }
    }
    let descriptor = open("\(folder)/\(name)", flags | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
    guard descriptor >= 0 else { throw ControlError("cannot write \(folder)/\(name): \(Files.reason())") }
    assignToDirectoryOwner("\(folder)/\(name)")
    return descriptor
  }
  func assignToDirectoryOwner(_ path: String) {
    var owner = stat()
    if geteuid() == 0, stat(Files.parent(of: folder), &owner) == 0, owner.st_uid != 0 {
      _ = lchown(path, owner.st_uid, owner.st_gid)
    }
  }
}
