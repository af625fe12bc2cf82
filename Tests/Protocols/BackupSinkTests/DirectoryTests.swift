import BorealisBackupSink
import BorealisDirectoryBackupSink
import BorealisSystem
import Testing

@Suite struct DirectorySinkTests {
  private let scratch = Scratch()

  private func mode(_ name: String) -> mode_t {
    var status = stat()
    return stat(scratch.path + name, &status) == 0 ? status.st_mode & 0o777 : 0
  }

  @Test func onlyAWriteMakesTheDirectoryAndOnlyItsOwnerReadsIt() async throws {
    let sink = DirectoryBackupSink(at: scratch.path + "/deep/backup/")
    #expect(try await sink.names() == [])
    #expect(await failure { try await sink.read("a", nil) }?.code == .notFound)
    try await sink.delete("a")
    #expect(!Files.exists(scratch.path))
    try await sink.write("v/a", [1])
    #expect(["", "/v", "/v/a"].map { mode("/deep/backup" + $0) } == [0o700, 0o700, 0o600])
    #expect(Files.names(in: scratch.path + "/deep/backup") == ["v"])
  }

  @Test(.enabled(if: geteuid() == 0, "only root writes for another user"))
  func whatRootAddsToAHistoryBelongsToItsOwner() async throws {
    let sink = DirectoryBackupSink(at: scratch.path)
    try await sink.write("v/a", [1])
    for name in ["", "/v"] { try #require(chown(scratch.path + name, 12_345, 12_345) == 0) }
    for name in ["v/damaged/pages/a", "w/a"] { try await sink.write(name, [1]) }
    for name in ["/v/damaged", "/v/damaged/pages", "/v/damaged/pages/a"] {
      #expect(Files.owner(of: scratch.path + name) == 12_345)
    }
    for name in ["/w", "/w/a"] { #expect(Files.owner(of: scratch.path + name) == 0) }
  }

  @Test func theCapacityHoldsButForSmallAndRepeatedWrites() async throws {
    let sink = DirectoryBackupSink(at: scratch.path, capacity: 300_000)
    for name in ["a", "b", "c"] { try await sink.write(name, filled(100_000)) }
    #expect(await failure { try await sink.write("d", filled(65_537)) }?.code == .full)
    try await sink.write("c", filled(100_000))
    try await sink.write("small", filled(65_536))
    try await sink.delete("a")
    #expect(await failure { try await sink.write("d", filled(100_000)) }?.code == .full)
    // What another process deletes is noticed, and what it finds is counted.
    let other = DirectoryBackupSink(at: scratch.path, capacity: 300_000)
    try await other.delete("small")
    try await sink.write("d", filled(100_000))
    #expect(await failure { try await other.write("e", filled(100_000)) }?.code == .full)
    #expect(Files.names(in: scratch.path) == ["b", "c", "d"])
  }

  @Test func writesAtOnceDoNotExceedTheCapacity() async throws {
    let sink = DirectoryBackupSink(at: scratch.path, capacity: 500_000)
    await withTaskGroup { group in
      for number in 0..<40 { group.addTask { try? await sink.write("v/\(number)", filled(100_000)) } }
    }
    #expect(try await sink.names().count == 5)
  }

  @Test func spaceIsKeptFree() async throws {
    let disk = try #require(DirectoryBackupSink.bytesOfDisk(at: scratch.path + "/not/there"))
    #expect(disk == DirectoryBackupSink.bytesOfDisk(at: Files.parent(of: scratch.path)))
    let sink = DirectoryBackupSink(at: scratch.path, keepingFree: disk)
    #expect(await failure { try await sink.write("large", filled(65_537)) }?.code == .full)
    try await sink.write("small", filled(65_536))
  }

  @Test func filesOfDeadWritersGoAndThoseOfLivingOnesStay() async throws {
    for name in [".borealis-new-dead", ".borealis-new-alive", ".foreign"] { try scratch.put([1], at: name) }
    let held = open(scratch.path + "/.borealis-new-alive", O_WRONLY | O_CLOEXEC)
    defer { close(held) }
    try #require(flock(held, LOCK_EX) == 0)
    let sink = DirectoryBackupSink(at: scratch.path)
    #expect(try await sink.names() == [])
    try await sink.write("a", [1])
    #expect(Files.names(in: scratch.path) == [".borealis-new-alive", ".foreign", "a"])
  }

  @Test func foldersGoWithTheirLastObjectWhileOthersWrite() async throws {
    try await withThrowingTaskGroup { group in
      for number in 0..<4 {
        // Each has a sink of its own, as processes have.
        let sink = DirectoryBackupSink(at: scratch.path)
        group.addTask {
          for _ in 0..<40 {
            try await sink.write("v/log/\(number)", [1])
            #expect(try await sink.names().contains("v/log/\(number)"))
            try await sink.delete("v/log/\(number)")
          }
        }
      }
      try await group.waitForAll()
    }
    #expect(Files.exists(scratch.path) && Files.names(in: scratch.path) == [])
  }

  @Test func noNameIsTheFolderOfAnother() async throws {
    let sink = DirectoryBackupSink(at: scratch.path)
    try await sink.write("a/b", [1])
    for name in ["a", "a/b/c", "a/b/c/d"] {
      #expect(await failure { try await sink.write(name, [1]) }?.code == .invalid)
    }
    #expect(await failure { try await sink.write("a/b", [2]) }?.code == .exists)
    try Files.makeDirectory(scratch.path + "/empty", mode: 0o700)
    try await sink.write("empty", [1])
  }

  @Test func listsStayInsideAndPassOverForeignFiles() async throws {
    for name in ["outside", "in/v/a", "in/v/README", "in/lost+found/a"] { try scratch.put([1], at: name) }
    let sink = DirectoryBackupSink(at: scratch.path + "/in")
    #expect(try await sink.names() == ["v/a"])
    #expect(try await sink.names("../") == [])
  }

  @Test func aListEntersOnlyTheFoldersThatItNeeds() async throws {
    let sink = DirectoryBackupSink(at: scratch.path)
    for name in ["a/1", "b/1", "b/2", "c/1"] { try await sink.write(name, [1]) }
    // A link to itself makes every list fail that comes to it.
    for folder in ["a", "c"] { try #require(symlink("loop", "\(scratch.path)/\(folder)/loop") == 0) }
    #expect(await failure { try await sink.names() } != nil)
    #expect(try await sink.names("b") == ["b/1", "b/2"])
    #expect(try await sink.list("", after: "b/1", limit: 1).map(\.name) == ["b/2"])
  }

  @Test func aFileInPlaceOfTheDirectoryIsDenied() async throws {
    try scratch.put([1], at: "file")
    let sink = DirectoryBackupSink(at: scratch.path + "/file")
    #expect(await failure { try await sink.write("a", [1]) }?.code == .denied)
    #expect(await failure { try await sink.names() }?.code == .denied)
  }
}
