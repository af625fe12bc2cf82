import Borealis
import BorealisFileSystem
import BorealisTestSupport
import BorealisVolume
import BorealisVolumeHost
import Foundation
import Synchronization
import Testing

@testable import BorealisMount

@Suite("Mount: shared memory", .serialized)
struct SharedIOTests {
  private func mounted(allocationLimit: UInt64? = nil, _ change: (inout MountOptions) -> Void = { _ in }) throws
    -> Mounted
  {
    try Mounted(allocationLimit: allocationLimit) {
      $0.sharedFiles = [WholeBlocks(size: 8192, in: [[]]) { _ in true }]
      change(&$0)
    }
  }
  /// Starts a check of the probe with the descriptors that a server inherits.
  private func start(_ name: String, on mounted: Mounted) throws -> Started {
    let descriptors = (mounted.mount as? any MemorySharingMount)?.sharedDescriptors ?? []
    try #require(descriptors.count >= 2)
    let paths = descriptors.map { "/proc/\(getpid())/fd/\($0)" }
    let local = paths.count == 2 ? "" : "BOREALIS_HAS_LOCAL_CACHE=1 5<>\(paths[2]) 6<\(paths[3])"
    return try Started([
      "BOREALIS_HAS_SHARED_MEMORY=1", "sh", "-c", "\(local) exec \"$@\" 3<>\(paths[0]) 4<\(paths[1])", "sh",
      "timeout", "-s",
      "KILL", "\(Programs.secondsMax)", try Programs.path(Programs.probe), mounted.point, "shared", name,
    ])
  }
  private func expectSuccess(_ program: Started, sourceLocation: SourceLocation = #_sourceLocation) {
    let text = program.readAll()
    #expect(program.wait() == 0, "\(text)", sourceLocation: sourceLocation)
  }

  @Test func theModelHoldsAndFindsItsPlantedBugs() throws {
    let outcome = try Programs.probe("/", "shared-model", "200")
    #expect(outcome.status == 0, "\(outcome.text)")
  }

  @Test(arguments: [
    "compare", "interrupt", "kill", "access", "splice", "hole", "growth", "abandon", "bad-tail", "bad-file",
  ])
  func theLibraryPasses(check: String) throws {
    let causes = Mutex<[String]>([])
    let mounted = try mounted { $0.onSharedFailure = { cause in causes.withLock { $0.append(cause) } } }
    expectSuccess(try start(check, on: mounted))
    try mounted.unmount()
    try mounted.expectSound()
    let reported = causes.withLock { $0 }
    #expect(reported.map { $0.contains("damaged its shared memory") } == (check.hasPrefix("bad") ? [true] : []))
  }

  @Test func readsAndScratchFilesContinueWhileSyncsWaitForTheRing() throws {
    let disk = try TemporaryDirectory()
    defer { withExtendedLifetime(disk) {} }
    let mounted = try mounted(allocationLimit: 1024) {
      ($0.threads, $0.threadsMax) = (2, 2)
      $0.scratch = ScratchFiles(on: disk.path, [.init(["tmp", "**"])])
    }
    let program = try start("stalled", on: mounted)
    try #require(program.line(with: "ready") != nil)
    let object = ObjectID(mounted.files.soleObject(of: try mounted.files.file(at: "/table")))
    try mounted.files.syncAll()
    mounted.loseQuorum()
    let refusal = #expect(throws: VolumeError.self) {
      for value in 0...1024 {
        var transaction = MiniTransaction(pageSize: 8192)
        withUnsafeBytes(of: value) { transaction.write(PageID(object: object, index: 63), at: 0, $0) }
        _ = try mounted.volume.tryCommit(transaction, isAwaited: false)
      }
    }
    try #require(refusal?.code == .wouldBlock)
    try program.input.fileHandleForWriting.write(contentsOf: [10])
    try blockUntil("all syncs have arrived") { (mounted.mount as? FUSEMount)?.pending.count == 8 }
    try program.input.fileHandleForWriting.write(contentsOf: [10])
    try #require(program.line(with: "served") != nil)
    for node in 0..<3 { try mounted.fleet.start(NodeID(UInt32(node))) }
    expectSuccess(program)
    try mounted.unmount()
    try mounted.expectSound()
  }

  @Test func cachedPagesNeedNoRequestAndUnmountingAppliesTheRing() throws {
    let mounted = try mounted()
    for isFirst in [true, false] {
      if !isFirst { try mounted.mountAgain() }
      expectSuccess(try start("hot", on: mounted))
      try mounted.unmount()
      #expect(mounted.mount.statistics.reads == 0)
      #expect(try mounted.files.read(try mounted.files.file(at: "/table"), at: 63 * 8192, count: 1) == [2])
    }
  }

  @Test func theLibraryReadsTheLocalCache() throws {
    let (disk, mounted) = (try TemporaryDirectory(), try mounted())
    try mounted.unmount()
    mounted.volume.resizeCache(to: ByteCount(48 << 13))
    try mounted.volume.useLocalCache(LocalCacheSettings(directory: disk.path))
    try mounted.mountAgain()
    expectSuccess(try start("local", on: mounted))
    #expect(mounted.volume.cacheUse.local.hits > 0 && mounted.volume.cacheUse.local.errors == 0)
    try mounted.unmount()
    try mounted.expectSound()
  }

  @Test func aSyncPutsExactlyTheAppendedPagesOnTheVolume() throws {
    let promised: PromisedSpace = PromisedSpace(pageSize: 8192)
    let mounted: Mounted = try mounted {
      $0.refusesGrowth = { false }
      $0.promised = promised
    }
    expectSuccess(try start("append", on: mounted))
    mounted.mount.abort()
    let successor: Volume = try Volume.open(on: mounted.fleet)
    defer { successor.close() }
    let files: VolumeFileSystem = try VolumeFileSystem.mount(successor)
    let table: OpenFile = try files.file(at: "/table")
    #expect(try files.attributes(of: table).size == 139 * 8192)
    #expect(try (132...134).flatMap { try files.read(table, at: $0 * 8192, count: 1) } == [0, 1, 0])
    #expect(promised.granted == 139 * 8192)
  }

  @Test func aFullDiskIsReportedByTheCallThatExtendsAFile() throws {
    let isFull: Mutex<Bool> = Mutex(false)
    let mounted: Mounted = try mounted { $0.refusesGrowth = { isFull.withLock { $0 } } }
    let program: Started = try start("full", on: mounted)
    try #require(program.line(with: "ready") != nil)
    isFull.withLock { $0 = true }
    try program.input.fileHandleForWriting.close()
    expectSuccess(program)
    try mounted.unmount()
    try mounted.expectSound()
  }

  @Test func aFencedWriterEndsInEIO() throws {
    let mounted = try mounted()
    let program = try start("fenced", on: mounted)
    try #require(program.line(with: "ready") != nil)
    let successor = try Volume.open(on: mounted.fleet)
    defer { successor.close() }
    try program.input.fileHandleForWriting.close()
    expectSuccess(program)
    try mounted.unmount()
  }

  @Test func aScanNeedsOneRequestForEachWindow() {
    let scan = SequentialScan()
    let blocks: [UInt64] = [100, 101, 102, 103, 104, 105, 137, 170, 500, 7]
    #expect(blocks.filter { scan.note($0 * 8192..<($0 + 1) * 8192) } == [104, 137, 170])
  }
}
