import Borealis
import BorealisClusterDirectory
import BorealisCrypto
import BorealisEncryption
import BorealisSystem
import Foundation

/// The file `audit/head`, which records the end of a directory's audit chain for verifying the stored trail.
struct AuditHead: Codable, Equatable, Sendable {
  private var format = 1
  /// The backup destination that holds the chain; a change of the destination begins a new chain.
  let location: String
  /// The name of the chain, which ends with `.encrypted` if its objects are encrypted.
  let chain: String
  /// The number and the hash of the last record.
  var number: UInt64 = 0
  var hash = ""
  /// The hash of the last `audit/sending` file that was stored, so that a crash does not get it stored twice.
  var shipped = ""

  init(location: String, isEncrypted: Bool) {
    self.location = location
    chain =
      hexadecimal(SystemClock.wallClock, digits: 16) + Crypto.random(4).hexDigits + (isEncrypted ? ".encrypted" : "")
  }
  /// Appends records to the chain, and returns the objects to store in the destination.
  ///
  /// The same head and records always give the same objects, so that storing them can be repeated after a crash.
  mutating func append(_ records: [AuditRecord]) -> [(name: String, bytes: [UInt8])] {
    var (objects, bytes, first) = ([(name: String, bytes: [UInt8])](), [UInt8](), number + 1)
    for (index, var record) in records.enumerated() {
      record.number = number + 1
      record.previous = hash
      let line = Array(StoredJSON.encode(record).utf8)
      number = number + 1
      hash = Crypto.sha256(line).hexDigits
      bytes += line + [10]
      guard bytes.count >= 4 << 20 || index == records.count - 1 else { continue }
      objects.append(("\(hexadecimal(first, digits: 16))-\(hexadecimal(record.time, digits: 16))", bytes))
      bytes = []
      first = number + 1
    }
    return objects
  }
}

// Moves audit records from the local disk to the backup destination. New records are appended to `audit/pending`. That
// file is renamed to `audit/sending`, its records are stored, the head is updated, and only then is the file removed.
// Each step can be repeated after a crash.
extension AuditTrail {
  func head() throws(ControlError) -> AuditHead? {
    try StoredJSON.text(at: folder + "/head").map { text throws(ControlError) in
      try StoredJSON.decode(text, at: folder + "/head")
    }
  }
  private func save(_ head: AuditHead) async throws {
    try await onThread(throwing: { [self] in
      try Files.write(StoredJSON.encode(head) + "\n", to: folder + "/head", mode: 0o600)
      assignToDirectoryOwner(folder + "/head")
    })
  }
  func sink(of chain: String, in place: BackupDestination) -> any BackupSink {
    let sink = FolderSink(base: place.storedSink, folder: "audit/\(name)/\(chain)/")
    return chain.hasSuffix(".encrypted") ? (keyring ?? Keyring(key: nil)).wrap(sink) : sink
  }
  private func ownSink(_ head: AuditHead, in place: BackupDestination) -> any BackupSink {
    state.withLock { state in
      if let known = state.chain, known.name == head.chain { return known.sink }
      let sink = sink(of: head.chain, in: place)
      state.chain = (head.chain, sink)
      return sink
    }
  }
  /// Returns the head and the sink of the chain that this directory continues, if it has one.
  private func ownChain() async throws -> (head: AuditHead, sink: any BackupSink)? {
    guard let head = try await onThread(throwing: { [self] in try self.head() }) else { return nil }
    let place = try await destination()
    return head.location == place.location ? (head, ownSink(head, in: place)) : nil
  }

  /// Stores the pending records in the destination; durable on return.
  package func ship() async throws {
    let lock = try await onThread(throwing: { [self] () -> Int32? in
      // If earlier records could not be written, this adds a record that says how many were lost. An error is ignored,
      // because the count is kept for the next attempt.
      try? addGap()
      guard ["pending", "sending"].contains(where: { Files.exists("\(folder)/\($0)") }) else { return nil }
      let descriptor = try openOwn("lock", O_RDWR)
      for _ in 0..<200 {
        if flock(descriptor, LOCK_EX | LOCK_NB) == 0 { return descriptor }
        usleep(50_000)
      }
      close(descriptor)
      throw ControlError("another process is still storing the records; check the backup destination")
    })
    guard let lock else { return }
    defer { Files.closeLocked(lock) }
    // If a crash has left `sending` behind, the first round stores that file and the second one stores `pending`.
    for _ in 0..<2 {
      guard let (records, hash) = try await onThread(throwing: { [self] in try takeRecords() }) else { break }
      try await store(records, hash: hash)
      try await onThread(throwing: { [path = folder + "/sending"] in
        guard unlink(path) == 0 || errno == ENOENT else {
          throw ControlError("cannot remove \(path): \(Files.reason())")
        }
      })
    }
  }
  private func takeRecords() throws -> (records: [AuditRecord], hash: String)? {
    let (pending, sending) = (folder + "/pending", folder + "/sending")
    if !Files.exists(sending) {
      guard Files.exists(pending) else { return nil }
      try withPending { descriptor, _ in
        // An error of this flush is ignored, because storing the records in the destination also makes them durable.
        _ = flushToDisk(descriptor)
        try Files.move(pending, to: sending)
      }
    }
    guard let text = Files.text(of: sending, bytesMax: 4 * Self.pendingBytesMax) else {
      throw ControlError("cannot read \(sending); check its owner")
    }
    // Lines in the local file may be encrypted, and opening an empty text checks that their key is available. Without
    // the key, the loop below would discard every encrypted line as damaged.
    _ = try secrets.opened(lines: "")
    var records: [AuditRecord] = []
    for line in text.utf8.split(separator: 10) {
      let json = (try? secrets.opened(String(Substring(line)), from: sending)) ?? ""
      var gap = AuditRecord("gap", caller: "", "1 record was lost", error: "its line was incomplete or damaged")
      gap.time = records.last?.time ?? 0
      records.append((try? JSONDecoder().decode(AuditRecord.self, from: Data(json.utf8))) ?? gap)
    }
    return (records, Crypto.sha256(Array(text.utf8)).hexDigits)
  }
  private func store(_ records: [AuditRecord], hash: String) async throws {
    var own = try await ownChain()
    guard own?.head.shipped != hash, !records.isEmpty else { return }
    if let (head, sink) = own, try await !canContinue(head, with: records, in: sink) { own = nil }
    let place = try await destination()
    var head = own?.head ?? AuditHead(location: place.location, isEncrypted: keyring?.keyName != nil)
    if own == nil { try await save(head) }
    let sink = ownSink(head, in: place)
    let (objects, advanced) = await onThread { [head] in
      var head = head
      return (head.append(records), head)
    }
    for object in objects { try await sink.write(object.name, object.bytes) }
    head = advanced
    head.shipped = hash
    try await save(head)
  }
  /// Returns false if a copy of this directory has continued the chain, or if the chain has lost its data key.
  ///
  /// If the next object already exists with the name that `records` would give it, that object is assumed to be from
  /// this directory's own interrupted attempt.
  private func canContinue(_ head: AuditHead, with records: [AuditRecord], in sink: any BackupSink) async throws -> Bool
  {
    guard try await (sink as? any KeyedBackupSink)?.maintainKey() ?? true else { return false }
    guard let found = try await sink.list(hexadecimal(head.number + 1, digits: 16), after: nil, limit: 1).first else {
      return true
    }
    return await onThread {
      var next = head
      return next.append(records).first?.name == found.name
    }
  }

  /// Stores the chain's data key again if it was deleted from the destination.
  ///
  /// With `rewraps`, it instead wraps the data key with the user's current key.
  package func maintainKey(rewraps: Bool) async throws {
    guard keyring?.keyName != nil, let sink = try await ownChain()?.sink as? any KeyedBackupSink else { return }
    if rewraps { try await sink.rewrapKeys() } else { _ = try await sink.maintainKey() }
  }
  /// Deletes the objects that are older than `retentionDays`.
  ///
  /// A record of the deletion is stored first, so that a verification can distinguish the deletion from tampering.
  func removeExpired(now: UInt64 = SystemClock.wallClock) async throws {
    guard let (head, sink) = try await ownChain() else { return }
    let (objects, limit) = (try await sink.listAll(""), now - min(now, Duration.days(retentionDays).nanoseconds))
    let expired = objects.prefix { UInt64($0.name.suffix(16), radix: 16) ?? .max < limit }
    guard !expired.isEmpty else { return }
    var record = AuditRecord(
      "retention", caller: "", "the records that are older than \(retentionDays) days are deleted")
    let next = objects.dropFirst(expired.count).first.flatMap { UInt64($0.name.prefix(16), radix: 16) }
    record.keptFrom = next ?? head.number + 1
    await onThread { [self, record] in add(record) }
    try await ship()
    guard try await ownChain()?.head.number ?? 0 > head.number else { return }
    for object in expired { try await sink.delete(object.name) }
  }

  /// Stores new records until the task is cancelled, and lets them expire by an `ExpiryTime` in the trail's folder.
  func keepShipping() async {
    let start: ContinuousClock.Instant = .now
    let time: Guarded<ExpiryTime> = await onThread { [folder] in
      Guarded(ExpiryTime(in: folder, wallClock: SystemClock.wallClock))
    }
    await keepShipping {
      await onThread { time.withLock { $0.read(wallClock: SystemClock.wallClock, elapsed: .now - start) } }
    }
  }
  /// Stores new records every five seconds, until the task is cancelled.
  ///
  /// Records expire by `retentionTime`, which is read every ten minutes, and are all kept while it returns nil.
  package func keepShipping(retentionTime: @Sendable () async -> UInt64?) async {
    var (nextMaintenance, nextReading, now): (Instant, Instant, UInt64?) = (.zero, .zero, nil)
    repeat {
      do {
        try await ship()
        state.withLock { $0.shippingProblem = nil }
      } catch {
        state.withLock { $0.shippingProblem = "audit records are not in the backup destination yet: \(error)" }
      }
      if SystemClock.now >= nextReading {
        (now, nextReading) = (await retentionTime(), SystemClock.now.advanced(byMilliseconds: 600_000))
      }
      guard SystemClock.now >= nextMaintenance else { continue }
      let isDone = (try? await maintainKey(rewraps: false)) != nil
      nextMaintenance = SystemClock.now.advanced(byMilliseconds: isDone ? 21_600_000 : 60_000)
      // An error is ignored, because a destination may forbid deletion, and a failure only keeps expired records until
      // a later attempt.
      if let now { try? await removeExpired(now: now) }
    } while (try? await Task.sleep(for: .seconds(5))) != nil
  }
}
