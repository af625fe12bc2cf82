import BorealisTestSupport
import Borealis
import BorealisMount
import Foundation
import Testing

/// What processes see in a mount is what they see in a directory of this machine.
@Suite("Mount: POSIX", .serialized)
struct PosixTests {
  @Test(
    arguments: [
      "unlinked", "removed-directory", "renamed-over", "locks", "direct", "mapped", "limits", "groups", "times",
    ]) func behaves(_ name: String) throws
  {
    let mounted = try Mounted()
    try mounted.check(name)
    // The kernel tells of a last close some time after it: what was unlinked while open then gives its space back.
    var orphans = 1
    for _ in 0..<6000 where orphans > 0 {
      orphans = try mounted.files.check().orphans
      if orphans > 0 { usleep(10_000) }
    }
    #expect(orphans == 0)
    try mounted.unmount()
    try mounted.expectSound()
  }

  /// The same calls in a mount and in a local directory, line by line; remounted in between.
  ///
  /// Seed 32 once found that a file which goes with its last close was told of, to an O_PATH descriptor, as it was when
  /// it was unlinked.
  @Test(arguments: Array(0..<environment("BOREALIS_MOUNT_SEEDS", default: 6)) + [32])
  func likeALocalDirectory(seed: Int) throws {
    let mounted = try Mounted { if seed % 3 == 2 { $0.bypassesKernelCache = true } }
    let disk = try TemporaryDirectory.onDisk()
    let local = try disk.make("local")
    for part in 0..<3 {
      let arguments = ["sequence", "\(seed * 3 + part)", "1500"]
      let expected = try Programs.probe(local, arguments[0], arguments[1], arguments[2])
      let got = try Programs.probe(mounted.point, arguments[0], arguments[1], arguments[2])
      #expect(expected.status == 0 && got.status == 0)
      if let difference = firstDifference(expected.text, got.text) {
        Issue.record("seed \(seed), part \(part): \(difference)")
        return
      }
      try mounted.unmount()
      #expect(mounted.files.statistics.inodesInMemory < 200)
      try mounted.expectSound()
      try mounted.mountAgain()
      #expect(try Programs.probe(mounted.point, "tree").text == Programs.probe(local, "tree").text)
    }
  }
  private func firstDifference(_ a: String, _ b: String) -> String? {
    let (left, right) = (a.split(separator: "\n"), b.split(separator: "\n"))
    for (x, y) in zip(left, right) where x != y { return "local `\(x)`, mount `\(y)`" }
    return left.count == right.count ? nil : "\(left.count) lines and \(right.count)"
  }

  @Test(arguments: 0..<environment("BOREALIS_MOUNT_SEEDS", default: 4))
  func oneFileIsWhatWasWritten(seed: Int) throws {
    let mounted = try Mounted()
    let outcome = try Programs.probe(mounted.point, "file", "fsx", "\(seed)", "1500")
    #expect(outcome.status == 0, "\(outcome.text)")
    // And it has all come here, what was written through mappings too.
    let size = try mounted.files.attributes(at: "/fsx").size
    let bytes = try mounted.files.read(try mounted.files.file(at: "/fsx"), at: 0, count: Int(size))
    let sum = bytes.reduce(UInt32(2_166_136_261)) { ($0 ^ UInt32($1)) &* 16_777_619 }
    #expect(outcome.text.contains("\(size) bytes, sum \(sum)\n"), "\(outcome.text)")
    try mounted.expectSound()
  }

  /// Several processes, each in a directory of its own, get what each gets in a local one, while others work on names
  /// and a log that they share; and it is all on the volume.
  @Test func severalProcessesAtOnce() throws {
    let mounted = try Mounted()
    let disk = try TemporaryDirectory.onDisk()
    #expect(try Mounted.shell("mkdir \(mounted.path("crowd"))"))
    let crowd = try Started([
      "timeout", "-s", "KILL", "\(Programs.secondsMax)", try Programs.path(Programs.probe), mounted.path("crowd"),
      "crowd", "6", "1", "400",
    ])
    let got = try sequences(in: mounted.point, saying: try mounted.directory.make("said"))
    let outcome = crowd.readAll()
    #expect(crowd.wait() == 0 && outcome.contains("6 processes, 2400 records"), "\(outcome)")
    let expected = try sequences(in: try disk.make("local"), saying: try disk.make("said"))
    for (seed, text) in expected.enumerated() {
      if let difference = firstDifference(text, got[seed]) { Issue.record("sequence \(seed): \(difference)") }
    }
    try mounted.unmount()
    try mounted.expectSound()
    try mounted.files.unmount()
    let again = try FUSEMounter().mount(
      try VolumeFileSystem.mount(mounted.volume), at: mounted.point, options: MountOptions())
    defer { again.abort() }
    for seed in expected.indices {
      let tree = try Programs.probe("\(disk.path)/local/\(seed)", "tree").text
      #expect(try Programs.probe(mounted.path("\(seed)"), "tree").text == tree, "sequence \(seed)")
    }
  }
  /// Makes four directories in `folder`, and runs a sequence of calls in each, all at once; what they gave.
  private func sequences(in folder: String, saying said: String) throws -> [String] {
    let probe = try Programs.path(Programs.probe)
    let running = try (0..<4).map { seed in
      // Into files: a pipe would hold up those whose turn to be read has not come.
      try Started([
        "sh", "-c",
        "mkdir $1/$3 && exec timeout -s KILL \(Programs.secondsMax) $0 $1/$3 sequence $3 1500 > $2/$3",
        probe, folder, said, "\(seed)",
      ])
    }
    return try running.enumerated().map { seed, one in
      #expect(one.wait() == 0)
      return String(decoding: try Data(contentsOf: URL(fileURLWithPath: "\(said)/\(seed)")), as: UTF8.self)
    }
  }

  @Test func directoriesWithManyEntries() throws {
    let mounted = try Mounted()
    let outcome = try Programs.probe(
      mounted.point, "many", "\(environment("BOREALIS_MOUNT_ENTRIES", default: 20_000))")
    #expect(outcome.status == 0, "\(outcome.text)")
  }

  /// Names that share a hash, so that a listing stops between them.
  @Test func namesThatShareACookieAreAllListed() throws {
    let mounted = try Mounted()
    var options = FileSystemOptions()
    options.nameHash = { UInt64($0.count) << 10 }
    let files = try VolumeFileSystem.format(on: InMemoryPageSpace(), options: options)
    let point = try mounted.directory.make("same")
    let mount = try FUSEMounter().mount(files, at: point, options: MountOptions())
    defer { mount.abort() }
    for i in 0..<40 { try files.create(FileName(String(repeating: "n", count: 20) + "\(10 + i)"), in: .root) }
    let outcome = try Programs.run(["ls", "-U", point])
    #expect(Set(outcome.text.split(separator: "\n")).count == 40, "\(outcome.text)")
  }

  @Test func writesOfAPageArriveWhole() throws {
    for isDirect in [false, true] {
      let mounted = try Mounted { $0.bypassesKernelCache = isDirect }
      try mounted.check("pages")
      let statistics = mounted.mount.statistics
      #expect(statistics.writes == 2000)
      #expect(statistics.bytesWritten == 2000 * 8192)
    }
  }

  /// A block is one mini-transaction, however many requests the kernel makes of it.
  @Test func blocksThatTheKernelCutsAreWrittenWhole() throws {
    let blocks = 500  // as many as the probe writes
    let mounted = try Mounted {
      $0.wholeBlocks = WholeBlocks(size: 8192, in: [["*", "base", "*"]]) { $0 == "16384" }
    }
    let before = mounted.volume.statistics.commits
    try mounted.check("blocks")
    let commits = Int(mounted.volume.statistics.commits - before)
    let requests = mounted.mount.statistics.writes
    print("\(blocks) blocks: \(requests) requests, \(commits) mini-transactions with those of names and sizes")
    #expect(commits < blocks + 20)
    let file = try mounted.files.file(at: "/data/base/5/16384")
    let bytes = try mounted.files.read(file, at: 0, count: .max / 2)
    #expect(bytes.count == blocks * 8192)
    for i in 0..<blocks {
      let (first, start) = (i * 8192, i * 16384 + 2176)
      #expect(bytes[first] == UInt8(truncatingIfNeeded: i + start), "block \(i)")
      #expect(bytes[first + 8191] == UInt8(truncatingIfNeeded: i + start + 8191), "block \(i)")
    }
  }

  @Test func whatIsReadTwiceIsReadOnce() throws {
    let mounted = try Mounted()
    let size = 1 << 20
    let file = try mounted.files.file(at: "/data", .exclusive)
    try mounted.files.write(file, at: 0, [UInt8](repeating: 7, count: size))
    for _ in 0..<3 {
      let outcome = try Programs.run(["cksum", mounted.path("data")])
      #expect(outcome.text.contains("\(size)"))
    }
    #expect(mounted.mount.statistics.bytesRead == UInt64(size))
  }
}
