import BorealisCore
import Synchronization

/// The persistent forwarding queue of a `SpoolingBackupSink`.
///
/// Objects are written to the local sink `near`, and forwarded in order to the destination `far`. The queue is a
/// separate class so that the forwarding task does not keep the `SpoolingBackupSink` alive.
///
/// Each write also stores a marker object in `near`, which preserves the order across restarts. The marker's name
/// contains the sequence number of the write, and its content is the object's name. The marker is written before its
/// object and deleted after it, so a crash cannot leave an object without its marker.
final class Spool: Sendable {
  private static let markerPrefix = "zz.spool/"
  static func isMarker(_ name: String) -> Bool { name.hasPrefix(markerPrefix) }
  private static func marker(_ number: UInt64) -> String { markerPrefix + hexadecimal(number, digits: 16) }

  private struct Entry: Equatable {
    let object: BackupObject
    /// The sequence number of the write, or 0 for an object in `near` that no spool wrote or whose marker was lost.
    let number: UInt64
  }
  private struct State {
    var isLoaded = false
    var nextNumber: UInt64 = 1
    /// The objects to forward, oldest first.
    var queue: [Entry] = []
    var entries: [String: Entry] = [:]
    var bytes: UInt64 = 0
    var forwarder: Task<Void, Never>?
    var isStopped = false
    var failure: BackupSinkError?
    var conflict: BackupSinkError?
    /// A warning for each of the first 16 conflicts, in which `far` already had other contents under an object's name.
    ///
    /// Only `drain` throws a conflict as an error. Callers that never call `drain` learn of conflicts from these
    /// warnings.
    var warnings: [String] = []

    mutating func add(_ entry: Entry) {
      queue.insert(entry, at: queue.lastIndex { $0.number <= entry.number }.map { $0 + 1 } ?? 0)
      entries[entry.object.name] = entry
      bytes += UInt64(entry.object.size)
    }
    mutating func remove(_ name: String) -> Entry? {
      guard let entry = entries.removeValue(forKey: name), let index = queue.firstIndex(of: entry) else { return nil }
      bytes -= UInt64(entry.object.size)
      return queue.remove(at: index)
    }
  }
  /// Lets one call at a time change an object; names share a fixed number of locks.
  private struct NameLocks {
    private let locks = (0..<64).map { _ in ConcurrencyLimiter(admitting: 1) }
    func with(_ name: String, _ body: () async throws(BackupSinkError) -> Void) async throws(BackupSinkError) {
      try await locks[name.hashValue & 63].pass(for: name, body)
    }
  }

  let near: any BackupSink
  let far: any BackupSink
  private let state = Mutex(State())
  private let loading = ConcurrencyLimiter(admitting: 1)
  // A call that needs both locks of a name acquires the far lock first. `write` needs only the near lock, so it never
  // waits for `far`.
  private let farLocks = NameLocks()
  private let nearLocks = NameLocks()

  init(near: any BackupSink, far: any BackupSink) { (self.near, self.far) = (near, far) }

  var warnings: [String] { state.withLock { $0.warnings } }
  var backlogBytes: UInt64 { state.withLock { $0.bytes } }
  var failure: BackupSinkError? { state.withLock { $0.failure } }

  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    try await load()
    defer { startForwarding() }
    try await nearLocks.with(name) { () throws(BackupSinkError) in
      let number = state.withLock { state -> UInt64? in
        guard state.entries[name] == nil else { return nil }
        state.nextNumber += 1
        return state.nextNumber - 1
      }
      // A repeated write keeps the queue position of the first one.
      guard let number else { return try await near.write(name, bytes) }
      let entry = Entry(object: BackupObject(name: name, size: bytes.count), number: number)
      do throws(BackupSinkError) {
        try await near.write(Self.marker(number), Array(name.utf8))
        try await near.write(name, bytes)
        state.withLock { $0.add(entry) }
      } catch {
        // The failed write may have taken effect, and any readable object must reach `far`. The object is therefore
        // queued unless it is known to be absent.
        if let found = try? await near.list(name, after: nil, limit: 1), found.first?.name != name {
          // If this deletion fails, `load` removes the marker after the next restart.
          try? await near.delete(Self.marker(number))
        } else {
          state.withLock { $0.add(entry) }
        }
        throw error
      }
    }
  }

  func delete(_ name: String) async throws(BackupSinkError) {
    try await load()
    try await farLocks.with(name) { () throws(BackupSinkError) in
      try await nearLocks.with(name) { () throws(BackupSinkError) in try await removeFromNear(name) }
      try await far.delete(name)
    }
  }

  /// Deletes an object and its marker; the caller must hold the near lock of the name.
  private func removeFromNear(_ name: String) async throws(BackupSinkError) {
    try await near.delete(name)
    guard let entry = state.withLock({ $0.remove(name) }), entry.number > 0 else { return }
    // A leftover marker is harmless, and `load` removes it after the next restart.
    try? await near.delete(Self.marker(entry.number))
  }

  // MARK: Loading the queue

  /// Fills the queue from `near`, once and before anything is changed there.
  private func load() async throws(BackupSinkError) {
    if state.withLock({ $0.isLoaded }) { return }
    try await loading.pass(for: "") { () throws(BackupSinkError) in
      if state.withLock({ $0.isLoaded }) { return }
      var found: [BackupObject] = []
      var page: [BackupObject]
      repeat {
        page = try await near.list("", after: found.last?.name, limit: 1000)
        found += page
      } while page.count == 1000
      let objects = found.filter { !Self.isMarker($0.name) }
      var unnumbered = Set(objects.map(\.name))
      var numbers: [String: UInt64] = [:]
      // A name has two markers if its object was deleted without the marker, and then written again. The later marker
      // is the valid one.
      for marker in found.reversed() where Self.isMarker(marker.name) {
        let name = String(decoding: try await near.read(marker.name, nil), as: UTF8.self)
        let number = Int64(marker.name.dropFirst(Self.markerPrefix.count), radix: 16).flatMap { UInt64(exactly: $0) }
        if let number, unnumbered.remove(name) != nil {
          numbers[name] = number
        } else {
          try await near.delete(marker.name)
        }
      }
      let entries = objects.map { Entry(object: $0, number: numbers[$0.name] ?? 0) }.sorted { $0.number < $1.number }
      state.withLock { state in
        for entry in entries { state.add(entry) }
        (state.nextNumber, state.isLoaded) = ((entries.last?.number ?? 0) + 1, true)
      }
    }
  }

  // MARK: Forwarding

  /// Starts the forwarding task unless it is running; the task exits when the queue is empty.
  func startForwarding() {
    state.withLock { state in
      guard state.forwarder == nil, !state.isStopped else { return }
      state.forwarder = Task.detached { await self.forwardAll() }
    }
  }

  /// Cancels forwarding permanently, and returns the task so that the caller can wait for it.
  func stopForwarding() -> Task<Void, Never>? {
    let task = state.withLock { state in
      state.isStopped = true
      return state.forwarder
    }
    task?.cancel()
    return task
  }

  private func forwardAll() async {
    var pause = Duration.zero
    while !Task.isCancelled {
      let isDone = state.withLock { state in
        if state.isLoaded, state.queue.isEmpty { (state.forwarder, state.failure) = (nil, nil) }
        return state.forwarder == nil
      }
      if isDone { return }
      do {
        _ = try await forwardOldest(below: .max)
        pause = .zero
      } catch {
        pause = min(max(pause * 2, .milliseconds(50)), .seconds(30))
        try? await Task.sleep(for: pause)
      }
    }
  }

  /// Forwards all earlier writes in the caller's task, which avoids the long backoff of the background task.
  func drain() async throws(BackupSinkError) {
    try await load()
    let end = state.withLock { $0.nextNumber }
    var pause = Duration.zero
    while true {
      do {
        guard try await forwardOldest(below: end) else { break }
        pause = .zero
      } catch {
        guard error.isRetryable else { throw error }
        pause = min(max(pause * 2, .milliseconds(50)), .seconds(1))
        try? await Task.sleep(for: pause)
        if Task.isCancelled { throw error }
      }
    }
    if let conflict = state.withLock({ $0.conflict.take() }) { throw conflict }
  }

  /// Forwards all earlier writes like `drain`, but retries nothing and does not throw conflicts.
  func forwardWritten() async throws(BackupSinkError) {
    try await load()
    let end = state.withLock { $0.nextNumber }
    while try await forwardOldest(below: end) {}
  }

  /// Forwards the oldest object if its sequence number is below `end`, and returns whether there was one.
  private func forwardOldest(below end: UInt64) async throws(BackupSinkError) -> Bool {
    do throws(BackupSinkError) {
      try await load()
      guard let entry = state.withLock({ $0.queue.first }), entry.number < end else { return false }
      try await farLocks.with(entry.object.name) { () throws(BackupSinkError) in try await forward(entry) }
      state.withLock { $0.failure = nil }
      return true
    } catch {
      if !Task.isCancelled { state.withLock { $0.failure = error } }
      throw error
    }
  }

  /// Moves one object to `far`.
  ///
  /// The caller must hold the far lock of the name, so that no delete can run between the read and the write.
  private func forward(_ entry: Entry) async throws(BackupSinkError) {
    let name = entry.object.name
    guard state.withLock({ $0.entries[name] == entry }) else { return }
    var bytes: [UInt8]?
    try await nearLocks.with(name) { () throws(BackupSinkError) in
      do throws(BackupSinkError) { bytes = try await near.read(name, nil) } catch {
        // An object is absent if its write failed without taking effect.
        guard error.code == .notFound else { throw error }
        try await removeFromNear(name)
      }
    }
    guard let bytes else { return }
    do { try await far.write(name, bytes) } catch {
      // A conflict means that `far` has other contents under this name. The object is then discarded, because retries
      // could never succeed and would block all later objects.
      guard error.code == .exists else { throw error }
      let warning =
        "the spooled backup object '\(name)' was discarded, because the destination has different contents under "
        + "that name; verify the backup"
      state.withLock { state in
        state.conflict = error
        if state.warnings.count < 16 { state.warnings.append(warning) }
      }
    }
    try await nearLocks.with(name) { () throws(BackupSinkError) in try await removeFromNear(name) }
  }
}
