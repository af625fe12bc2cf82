import BorealisBackupSink
import BorealisConformance
import BorealisDirectoryBackupSink
import BorealisSystem
import Testing

/// The checks run one at a time, since some of them hold several copies of 64 MiB.
@Suite(.serialized) struct SinkConformanceTests {
  @Test(arguments: BackupSinkConformance.checks) func memory(_ check: BackupSinkConformance.Check) async throws {
    let sink = InMemoryBackupSink()
    try await check.run { sink }
  }

  @Test(arguments: BackupSinkConformance.checks) func directory(_ check: BackupSinkConformance.Check) async throws {
    let scratch = Scratch()
    try await check.run { DirectoryBackupSink(at: scratch.path, capacity: 1 << 30, keepingFree: 1) }
  }

  @Test(arguments: BackupSinkConformance.checks) func slow(_ check: BackupSinkConformance.Check) async throws {
    let sink = FaultyBackupSink(InMemoryBackupSink(), fault: .slow(.microseconds(100)))
    try await check.run { sink }
  }

  @Test func theFreeSpacePassesThroughWrappers() async {
    let spool = SpoolingBackupSink(near: AlteredSink(free: 1), far: FaultyBackupSink(AlteredSink(free: 7)))
    #expect(await FolderSink(base: spool, folder: "a/").freeBytes() == 7)
    await spool.close()
  }

  @Test func aDirectoryReportsTheSpaceOfItsDisk() async throws {
    let scratch = Scratch()
    let sink: any BackupSink = DirectoryBackupSink(at: scratch.path, capacity: 1 << 30, keepingFree: 1)
    try await sink.write("a", [1])
    #expect(await sink.freeBytes() != nil)
    withExtendedLifetime(scratch) {}
  }

  /// The far sink is slow, so that the checks meet objects on both sides and on their way.
  ///
  /// Check 9 does not apply, because only one spool at a time may use the near sink.
  @Test(arguments: BackupSinkConformance.checks.filter { !$0.name.hasPrefix("9 ") })
  func spool(_ check: BackupSinkConformance.Check) async throws {
    let (near, far) = (InMemoryBackupSink(), FaultyBackupSink(InMemoryBackupSink(), fault: .slow(.milliseconds(1))))
    let last = Guarded<SpoolingBackupSink?>(nil)
    try await check.run {
      await last.withLock { $0 }?.close()
      let spool = SpoolingBackupSink(near: near, far: far)
      last.withLock { $0 = spool }
      return spool
    }
  }
}

/// A way to break a promise, and the check that has to see it.
enum Defect: String, CaseIterable {
  case listsLate = "1 what was written is read and listed"
  case forgets = "1 what was written is there after reopening"
  case tears = "1 a partial object is never visible"
  case refusesTheSecondWrite = "2 the same bytes can be written again"
  case writesOver = "2 other bytes are refused or taken whole"
  case answersAnotherRange = "3 a read gives exactly its range"
  case clipsRanges = "3 a range outside of the object is invalid"
  case readsNothingAsEmpty = "3 what is not there is not found"
  case sortsByFolders = "4 lists are ascending, by prefix and after a name"
  case skipsAtTheEndOfAPage = "4 pages leave nothing out and give nothing twice"
  case hasShortPages = "4 a page of a thousand is full"
  case pagesByPosition = "4 lists are complete while others write"
  case deletesByPrefix = "5 what was deleted is gone, and nothing else"
  case failsTheSecondDelete = "5 deleting what is not there succeeds"
  case keepsHalfOfACancelledWrite = "6 a write that was cancelled can be repeated"
  case takesLess = "7 every legal name and size is taken"
  case takesCapitals = "7 other names and sizes are invalid"
  case takesOneCallAtATime = "8 many calls can be in progress"
  case hangsWhenCancelled = "8 a cancelled call ends soon"
  case listsOnlyWhenOpened = "9 two sinks on one store see each other's changes"
  case reportsUnknownSpaceAsZero = "10 a sink that accepts objects does not report that it is full"

  var sink: AlteredSink {
    var sink = AlteredSink()
    let count = Guarded(0)
    switch self {
    case .forgets, .listsOnlyWhenOpened: break
    case .reportsUnknownSpaceAsZero: sink.free = 0
    case .listsLate: sink.onList = { Array(try await $0.list($1, after: $2, limit: $3).dropLast()) }
    case .tears:
      // The half stays until somebody has looked, so that the test does not depend on the machine's speed.
      sink.onList = { base, prefix, after, limit in
        let page = try await base.list(prefix, after: after, limit: limit)
        count.withLock { $0 += page.count }
        return page
      }
      sink.onWrite = { base, name, bytes in
        try await base.write(name, Array(bytes.prefix(bytes.count / 2)))
        while count.withLock({ $0 == 0 }) { try await Task.sleep(for: .milliseconds(1)) }
        try await base.delete(name)
        try await base.write(name, bytes)
      }
    case .refusesTheSecondWrite:
      sink.onWrite = { base, name, bytes in
        if (try? await base.read(name, nil)) != nil { throw BackupSinkError(.exists, name) }
        try await base.write(name, bytes)
      }
    case .writesOver:
      sink.onWrite = { base, name, bytes in
        let old = (try? await base.read(name, nil)) ?? []
        try await base.delete(name)
        try await base.write(name, bytes + old.dropFirst(bytes.count))
      }
    case .answersAnotherRange: sink.onRead = { try await $0.read($1, $2.map { 0..<$0.count }) }
    case .clipsRanges:
      sink.onRead = { base, name, range in
        let all = try await base.read(name, nil)
        return Array(all[range?.clamped(to: all.indices) ?? all.indices])
      }
    case .readsNothingAsEmpty: sink.onRead = { (try? await $0.read($1, $2)) ?? [] }
    case .sortsByFolders:
      sink.onList = { base, prefix, after, limit in
        try await base.list(prefix, after: after, limit: limit).sorted {
          $0.name.split(separator: "/").lexicographicallyPrecedes($1.name.split(separator: "/"))
        }
      }
    case .skipsAtTheEndOfAPage:
      sink.onList = { Array(try await $0.list($1, after: $2, limit: $3 + 1).dropFirst($2 == nil ? 0 : 1).prefix($3)) }
    case .hasShortPages: sink.onList = { try await $0.list($1, after: $2, limit: min($3, 999)) }
    case .pagesByPosition:
      sink.onList = { base, prefix, after, limit in
        let start = count.withLock { count in
          count = after == nil ? limit : count + limit
          return count - limit
        }
        return Array(try await base.names(prefix).dropFirst(start).prefix(limit)).map { .init(name: $0, size: 3) }
      }
    case .deletesByPrefix: sink.onDelete = { for name in try await $0.names($1) { try await $0.delete(name) } }
    case .failsTheSecondDelete:
      sink.onDelete = { base, name in
        if name == "v/a" { _ = try await base.read(name, nil) }
        try await base.delete(name)
      }
    case .keepsHalfOfACancelledWrite:
      sink.onWrite = { try await $0.write($1, Task.isCancelled ? Array($2.prefix($2.count / 2)) : $2) }
    case .takesLess:
      sink.onWrite = { base, name, bytes in
        guard bytes.count < BackupObject.sizeMax else { throw BackupSinkError(.invalid, name) }
        try await base.write(name, bytes)
      }
    case .takesCapitals: sink.onWrite = { try await $0.write($1.lowercased(), $2) }
    case .takesOneCallAtATime:
      sink.onWrite = { base, name, bytes in
        defer { count.withLock { $0 -= 1 } }
        count.withLock { $0 += 1 }
        try await Task.sleep(for: .milliseconds(20))
        guard count.withLock({ $0 == 1 }) else { throw BackupSinkError(.unavailable, name, "busy") }
        try await base.write(name, bytes)
      }
    case .hangsWhenCancelled:
      sink.onRead = { base, name, range in
        if Task.isCancelled { try await Task { try await Task.sleep(for: .seconds(60)) }.value }
        return try await base.read(name, range)
      }
    }
    return sink
  }
}

@Suite struct BrokenSinkTests {
  @Test func eachCheckHasADefect() {
    #expect(Defect.allCases.map(\.rawValue) == BackupSinkConformance.checks.map(\.name))
  }

  @Test(arguments: Defect.allCases) func isRejected(_ defect: Defect) async throws {
    let check = try #require(BackupSinkConformance.checks.first { $0.name == defect.rawValue })
    let sink = defect.sink
    await #expect(throws: ConformanceFailure.self) {
      try await check.run(patience: .seconds(defect == .hangsWhenCancelled ? 1 : 30)) {
        if defect == .listsOnlyWhenOpened { return try await AlteredSink.indexing(sink.base) }
        return defect == .forgets ? defect.sink : sink
      }
    }
  }
}
