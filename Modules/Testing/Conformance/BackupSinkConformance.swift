public import BorealisBackupSink
import BorealisSystem

/// The checks that every `BackupSink` has to pass.
///
/// The number in a check's name refers to the contract, the list of requirements in that protocol's documentation.
///
///     @Test(arguments: BackupSinkConformance.checks)
///     func conforms(check: BackupSinkConformance.Check) async throws {
///       let place = makeEmptyPlace()
///       try await check.run { MySink(at: place) }
///     }
///
/// The checks cannot simulate a power loss or detect a blocked thread, so the sink's author must verify separately that
/// writes are durable and that calls do not block their threads.
public enum BackupSinkConformance {
  /// One named check.
  public struct Check: Sendable, CustomStringConvertible {
    /// The name, beginning with the number in the contract.
    public let name: String
    let body: @Sendable (SinkTrial) async throws -> Void

    /// Runs the check, which needs an empty store and may leave objects behind in that store.
    ///
    /// - Parameters:
    ///   - patience: how long cancelled calls may take to end.
    ///   - open: creates a sink on that store, as a new process would. Only check 9 goes on using an earlier sink.
    /// - Throws: a description of the violation.
    public func run(
      patience: Duration = .seconds(30), _ open: @escaping @Sendable () async throws -> any BackupSink
    ) async throws(ConformanceFailure) {
      do { try await body(SinkTrial(sink: try await open(), reopen: open, timeout: patience)) } catch {
        throw ConformanceFailure(check: name, reason: "\(error)")
      }
    }
    /// The name.
    public var description: String { name }
  }

  /// All checks.
  public static let checks: [Check] = [
    Check(name: "1 what was written is read and listed") { try await $0.writtenIsShown() },
    Check(name: "1 what was written is there after reopening") { try await $0.writtenSurvives() },
    Check(name: "1 a partial object is never visible") { try await $0.objectsAreWhole() },
    Check(name: "2 the same bytes can be written again") { try await $0.writesRepeat() },
    Check(name: "2 other bytes are refused or taken whole") { try await $0.otherBytesDoNotMix() },
    Check(name: "3 a read gives exactly its range") { try await $0.rangesAreExact() },
    Check(name: "3 a range outside of the object is invalid") { try await $0.rangesLieWithin() },
    Check(name: "3 what is not there is not found") { try await $0.absentIsNotFound() },
    Check(name: "4 lists are ascending, by prefix and after a name") { try await $0.listsAreOrdered() },
    Check(name: "4 pages leave nothing out and give nothing twice") { try await $0.pagesJoin() },
    Check(name: "4 a page of a thousand is full") { try await $0.largePagesAreFull() },
    Check(name: "4 lists are complete while others write") { try await $0.listsTolerateWriters() },
    Check(name: "5 what was deleted is gone, and nothing else") { try await $0.deletedIsGone() },
    Check(name: "5 deleting what is not there succeeds") { try await $0.deletesRepeat() },
    Check(name: "6 a write that was cancelled can be repeated") { try await $0.cancelledWritesRepeat() },
    Check(name: "7 every legal name and size is taken") { try await $0.legalIsTaken() },
    Check(name: "7 other names and sizes are invalid") { try await $0.illegalIsRefused() },
    Check(name: "8 many calls can be in progress") { try await $0.callsOverlap() },
    Check(name: "8 a cancelled call ends soon") { try await $0.cancelledCallsEnd() },
    Check(name: "9 two sinks on one store see each other's changes") { try await $0.sinksShareTheStore() },
    Check(name: "10 a sink that accepts objects does not report that it is full") { try await $0.spaceIsReported() },
  ]
}

/// The sink under test, with the helpers that the checks share.
struct SinkTrial: Sendable {
  let sink: any BackupSink
  let reopen: @Sendable () async throws -> any BackupSink
  let timeout: Duration

  /// Returns a copy of this value with a newly opened sink on the same store.
  func reopened() async throws -> SinkTrial { SinkTrial(sink: try await reopen(), reopen: reopen, timeout: timeout) }

  /// Returns pseudorandom bytes for `name`, which repeat every 4093 bytes.
  ///
  /// That period is prime, so a read whose offset is wrong by a power of two, such as a block size, returns other
  /// bytes.
  func bytes(_ name: String, _ count: Int) -> [UInt8] {
    var state = name.utf8.reduce(UInt64(1)) { $0 &* 1_000_003 &+ UInt64($1) }
    var bytes = (0..<min(count, 4093)).map { _ in
      state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
      return UInt8(state >> 56)
    }
    while bytes.count < count { bytes += bytes.prefix(count - bytes.count) }
    return bytes
  }

  /// Runs `body` for all items, sixteen at a time.
  func each<Item: Sendable>(_ items: [Item], _ body: @escaping @Sendable (Item) async throws -> Void) async throws {
    try await withThrowingTaskGroup(of: Void.self) { group in
      for (index, item) in items.enumerated() {
        if index >= 16 { try await group.next() }
        group.addTask { try await body(item) }
      }
      try await group.waitForAll()
    }
  }

  func write(_ names: [String]) async throws { try await each(names) { try await sink.write($0, bytes($0, 3)) } }

  /// Lists all names with a prefix, and checks the size and the order of each page of results.
  func names(_ prefix: String = "", page limit: Int = 1000) async throws -> [String] {
    var names: [String] = []
    while true {
      let page = try await sink.list(prefix, after: names.last, limit: limit).map(\.name)
      try demand(page.count <= limit, "a page has \(page.count) names, and its limit was \(limit)")
      for name in page {
        try demand(name > names.last ?? "", "'\(name)' is listed after '\(names.last ?? "")'")
        names.append(name)
      }
      if page.count < limit { return names }
    }
  }

  /// Checks that the object has these contents and is listed with their size.
  func demandObject(_ name: String, _ bytes: [UInt8]) async throws {
    let read = try await sink.read(name, nil)
    try demand(bytesAreEqual(read, bytes), "'\(name)' gives \(read.count) bytes other than the \(bytes.count) written")
    let listed = try await sink.list(name, after: nil, limit: 1)
    try demand(listed == [BackupObject(name: name, size: bytes.count)], "'\(name)' is listed as \(listed)")
  }

  func demandError(_ code: BackupSinkError.Code, _ what: String, _ call: () async throws -> Void) async throws {
    do { try await call() } catch let error as BackupSinkError {
      return try demand(error.code == code, "\(what) should be \(code), and is: \(error)")
    }
    throw Finding("\(what) should be \(code), and succeeded")
  }

  /// Cancels a call after `delay`, or before it starts if `delay` is nil, and checks that it ends in time.
  func cancel(after delay: Duration?, _ what: String, _ call: @escaping @Sendable () async throws -> Void) async throws
  {
    let task = Task {
      if delay == nil { withUnsafeCurrentTask { $0?.cancel() } }
      // A cancelled call may succeed or fail; it only has to end.
      try? await call()
    }
    if let delay { try await Task.sleep(for: delay) }
    task.cancel()
    let hasEnded = await withTimeout(milliseconds: UInt64(max(0, timeout / .milliseconds(1)))) {
      await task.value
      return true
    }
    try demand(hasEnded == true, "a cancelled \(what) has not ended after \(timeout)")
  }
}
