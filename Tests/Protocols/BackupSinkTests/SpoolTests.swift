import BorealisTestSupport
import BorealisBackupSink
import BorealisDirectoryBackupSink
import BorealisSystem
import Testing

@Suite struct SpoolTests {
  private let near = InMemoryBackupSink()
  private let store = InMemoryBackupSink()
  private let arrived = Guarded<[String]>([])
  private let far: FaultyBackupSink

  init() {
    var noting = AlteredSink(base: store)
    noting.onWrite = { [arrived] base, name, bytes in
      try await base.write(name, bytes)
      arrived.withLock { $0.append(name) }
    }
    far = FaultyBackupSink(noting, fault: .away)
  }

  @Test(arguments: [FaultyBackupSink.Fault.away, .full, .failsBeforeStoring, .slow(.seconds(3600))])
  func writesGoOnAndAreForwardedInTheirOrder(_ fault: FaultyBackupSink.Fault) async throws {
    far.fault = fault
    let spool = SpoolingBackupSink(near: near, far: far)
    for name in ["layer", "log", "layer", "base"] { try await spool.write(name, filled(10)) }
    #expect(spool.backlogBytes == 30)
    #expect(try await spool.read("log", 2..<4) == filled(2))
    if fault != .slow(.seconds(3600)) { try await waitUntil { spool.forwardingFailure != nil } }
    #expect(try await store.names() == [])
    far.fault = nil
    try await waitUntil { try await near.names() == [] && spool.forwardingFailure == nil }
    #expect(arrived.withLock { $0 } == ["layer", "log", "base"])
    #expect(spool.backlogBytes == 0)
    #expect(try await spool.read("log", nil) == filled(10))
  }

  @Test func theNextProcessForwardsWhatIsLeftInTheSameOrder() async throws {
    let scratch = Scratch()
    let near = DirectoryBackupSink(at: scratch.path)
    try await near.write("unnoted", [1])
    for names in [["z", "m"], ["a"]] {
      let spool = SpoolingBackupSink(near: near, far: far)
      for name in names { try await spool.write(name, [1]) }
      await spool.close()
    }
    // A process was killed between a note and its object.
    try await near.write("zz.spool/0000000000000009", Array("never".utf8))
    far.fault = nil
    let spool = SpoolingBackupSink(near: near, far: far)
    try await waitUntil { Files.names(in: scratch.path) == [] }
    #expect(arrived.withLock { $0 } == ["unnoted", "z", "m", "a"])
    await spool.close()
  }

  @Test func aForwardUnderWayDoesNotUndoADelete() async throws {
    let step = Guarded(0)
    var late = AlteredSink(base: store)
    late.onWrite = { base, name, bytes in
      step.withLock { $0 = 1 }
      try await waitUntil { step.withLock { $0 == 2 } }
      try await base.write(name, bytes)
      step.withLock { $0 = 3 }
    }
    let spool = SpoolingBackupSink(near: near, far: late)
    try await spool.write("a", [1])
    try await waitUntil { step.withLock { $0 == 1 } }
    let deleting = Task { try await spool.delete("a") }
    try await Task.sleep(for: .milliseconds(50))
    step.withLock { $0 = 2 }
    try await deleting.value
    try await waitUntil { step.withLock { $0 == 3 } }
    #expect(try await store.names() + near.names() == [])
  }

  @Test func aWriteThatFailedAfterStoringIsForwardedAndARefusedOneLeavesNothing() async throws {
    var unsure = AlteredSink(base: near)
    unsure.onWrite = { base, name, bytes in
      if name == "refused" { throw BackupSinkError(.full, name) }
      try await base.write(name, bytes)
      if name == "stored" { throw BackupSinkError(.unavailable, name) }
    }
    let spool = SpoolingBackupSink(near: unsure, far: far)
    #expect(await failure { try await spool.write("refused", filled(100)) }?.code == .full)
    #expect(await failure { try await spool.write("stored", [1]) }?.code == .unavailable)
    #expect(spool.backlogBytes == 1)
    far.fault = nil
    try await spool.drain()
    #expect(try await store.names() == ["stored"])
    try await waitUntil { try await near.names() == [] }
  }

  @Test func drainingWaitsForTheFarSinkAndCanBeCancelled() async throws {
    far.fault = .failsAfterStoring
    let spool = SpoolingBackupSink(near: near, far: far)
    for name in ["a", "b"] { try await spool.write(name, [1]) }
    let (given, patient) = (Task { await failure { try await spool.drain() } }, Task { try await spool.drain() })
    try await waitUntil { far.failures >= 3 }
    #expect(try await spool.names() == ["a", "b"])
    given.cancel()
    #expect(await given.value?.code == .unavailable)
    far.fault = nil
    try await patient.value
    #expect(try await store.names() == ["a", "b"])
  }

  @Test func drainingTellsWhatWaitingDoesNotMend() async throws {
    var locked = AlteredSink()
    locked.onWrite = { _, name, _ in throw BackupSinkError(.denied, name) }
    let denied = SpoolingBackupSink(near: InMemoryBackupSink(), far: locked)
    try await denied.write("a", [1])
    #expect(await failure { try await denied.drain() }?.code == .denied)
    #expect(denied.backlogBytes == 1)

    try await store.write("a", [2])
    let spool = SpoolingBackupSink(near: near, far: store)
    for name in ["a", "b"] { try await spool.write(name, [1]) }
    #expect(await failure { try await spool.drain() }?.code == .exists)
    try await spool.drain()
    #expect(try await spool.read("a", nil) + store.read("b", nil) == [2, 1])
  }

  @Test func notesAreHiddenAndNoListIsGivenWithoutTheFarSink() async throws {
    let spool = SpoolingBackupSink(near: near, far: far)
    for name in ["zzz", "a", "zzzz"] { try await spool.write(name, [1]) }
    #expect(await failure { try await spool.names() }?.code == .unavailable)
    far.fault = .full
    #expect(try await spool.list("", after: nil, limit: 2).map(\.name) == ["a", "zzz"])
    for name in ["zz.spool", "zz.spool/1"] {
      #expect(await failure { try await spool.write(name, []) }?.code == .invalid)
    }
  }
}

@Suite struct FaultySinkTests {
  @Test func eachFaultDoesWhatItSays() async throws {
    let base = InMemoryBackupSink()
    let sink = FaultyBackupSink(base)
    try await sink.write("old", [1])
    for (fault, code) in [(.away, .unavailable), (.failsBeforeStoring, .unavailable), (.full, .full)]
      as [(FaultyBackupSink.Fault, BackupSinkError.Code)]
    {
      sink.fault = fault
      #expect(await failure { try await sink.write("new", [1]) }?.code == code)
      #expect(await (failure { try await sink.read("old", nil) } != nil) == (fault == .away))
      if fault != .full { #expect(await failure { try await sink.delete("old") }?.code == code) }
      #expect(try await base.names() == ["old"])
    }
    sink.fault = .failsAfterStoring
    #expect(await failure { try await sink.write("new", [1]) }?.code == .unavailable)
    #expect(await failure { try await sink.delete("old") }?.code == .unavailable)
    #expect(try await base.names() == ["new"])
  }

  @Test func aSlowCallEndsWhenItIsCancelled() async throws {
    let sink = FaultyBackupSink(InMemoryBackupSink(), fault: .slow(.seconds(3600)))
    let call = Task { await failure { try await sink.write("a", [1]) } }
    try await Task.sleep(for: .milliseconds(20))
    call.cancel()
    #expect(await call.value?.code == .unavailable)
  }
}
