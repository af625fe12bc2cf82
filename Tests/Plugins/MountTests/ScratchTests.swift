import BorealisTestSupport
import Borealis
import Foundation
import Testing

@testable import BorealisFileSystem
@testable import BorealisMount

/// Files that stay on this machine.
@Suite("Mount: files that nobody needs after a crash", .serialized)
struct ScratchTests {
  private let disk: TemporaryDirectory
  init() throws { disk = try TemporaryDirectory() }

  /// A mount where `tmp`, what is below it, and `slots/*/xid-*` stay here.
  private func makeMounted(limit: ByteCount? = nil) throws -> Mounted {
    let mounted = try Mounted { options in
      options.scratch = ScratchFiles(
        on: disk.path, limit: limit,
        [.init(["tmp", "**"]), .init(["slots", "*"]) { $0.bytes.starts(with: Array("xid-".utf8)) }])
    }
    #expect(try Mounted.shell("mkdir \(mounted.path("tmp")) \(mounted.path("slots")) \(mounted.path("slots/a"))"))
    return mounted
  }
  private func run(_ command: String, in mounted: Mounted) throws -> String {
    let outcome = try Programs.run(["sh", "-c", "cd \(mounted.point) && (\(command)) 2>&1"])
    return outcome.text + (outcome.status == 0 ? "" : "failed\n")
  }
  /// What the volume has below a directory.
  private func onVolume(_ path: String, _ mounted: Mounted) throws -> [String] {
    try mounted.files.list(try mounted.files.attributes(at: path).inode).map(\.name.description).sorted()
  }

  /// The same calls as in a local directory, with every file here, and every directory on the volume.
  @Test(arguments: 0..<environment("BOREALIS_MOUNT_SEEDS", default: 4))
  func likeALocalDirectory(seed: Int) throws {
    let mounted = try Mounted { options in
      options.scratch = ScratchFiles(on: disk.path, [.init(["**"])])
      if seed % 3 == 2 { options.bypassesKernelCache = true }
    }
    let directory = try TemporaryDirectory.onDisk()
    let local = try directory.make("local")
    for part in 0..<3 {
      let expected = try Programs.probe(local, "sequence", "\(seed * 3 + part + 1000)", "1500")
      let got = try Programs.probe(mounted.point, "sequence", "\(seed * 3 + part + 1000)", "1500")
      #expect(expected.status == 0 && got.status == 0)
      let lines = zip(expected.text.split(separator: "\n"), got.text.split(separator: "\n"))
      let difference = lines.first { $0 != $1 }
      #expect(difference == nil, "seed \(seed), part \(part)")
      #expect(expected.text == got.text)
      if difference != nil { return }
    }
    try mounted.unmount()
    try mounted.expectSound()
    // They are simply gone, and the directories are there.
    try mounted.mountAgain()
    #expect(try run("find . -type f", in: mounted) == "")
  }

  @Test func namesMoveAsBetweenTwoFileSystems() throws {
    let mounted = try makeMounted()
    #expect(try run("echo 1 > tmp/a && mkdir tmp/set && echo 2 > tmp/set/b && echo 3 > kept", in: mounted) == "")
    #expect(try onVolume("/tmp", mounted) == ["set"])
    #expect(try onVolume("/tmp/set", mounted) == [])
    #expect(try run("mv tmp/a tmp/set/c && ls tmp/set && rmdir tmp/set", in: mounted).hasPrefix("b\nc\nrmdir"))
    // `mv` copies where a rename is refused.
    #expect(try run("ln tmp/set/b linked", in: mounted).contains("cross-device"))
    #expect(try run("mv tmp/set/b moved && cat moved && mv kept tmp/kept && cat tmp/kept", in: mounted) == "2\n3\n")
    #expect(try onVolume("/", mounted) == ["moved", "slots", "tmp"])
    // What the volume has under such a name already, of an earlier version, is used there until it is removed.
    let directory = try mounted.files.attributes(at: "/tmp").inode
    let old = try mounted.files.open(try mounted.files.create("old", in: directory))
    try mounted.files.write(old, at: 0, [52, 10])
    try mounted.files.close(old)
    #expect(try run("cat tmp/old && rm tmp/old && echo 5 > tmp/old && cat tmp/old", in: mounted) == "4\n5\n")
    #expect(try onVolume("/tmp", mounted) == ["kept", "set"])
  }
  /// As a server drops a replication slot: the directory gets another name, and goes with all that is in it.
  @Test func aDirectoryWithSuchFilesIsMovedAndRemoved() throws {
    let mounted = try makeMounted()
    #expect(
      try run("echo s > slots/a/state; for i in 1 2 3; do echo $i > slots/a/xid-$i.spill; done", in: mounted) == "")
    #expect(try onVolume("/slots/a", mounted) == ["state"])
    #expect(try run("rm slots/a/state; rmdir slots/a", in: mounted).contains("not empty"))
    #expect(try run("mkdir slots/b; mv -T slots/b slots/a", in: mounted).contains("not empty"))
    #expect(
      try run("mv slots/a slots/a.tmp; cat slots/a.tmp/*; echo 4 > slots/a.tmp/xid-4.spill", in: mounted) == "1\n2\n3\n"
    )
    #expect(try onVolume("/slots/a.tmp", mounted) == [])
    #expect(try run("rm -r slots/a.tmp && ls slots", in: mounted) == "b\n")
    try mounted.expectSound()
  }
  /// Nothing that people expect to find again after a restart may be lost with the mount.
  @Test func aDirectoryThatLeavesTakesItsFilesToTheVolume() throws {
    let mounted = try makeMounted()
    #expect(try run("mkdir -p tmp/set/part && echo 1 > tmp/set/part/a && mv tmp/set set", in: mounted) == "")
    #expect(try onVolume("/set/part", mounted) == ["a"])
    // The kernel does not ask again what is below a directory that was moved.
    #expect(try run("mkdir -p tmp/new/part && mv tmp/new new && echo 2 > new/part/b", in: mounted) == "")
    #expect(try onVolume("/new/part", mounted) == ["b"])
    try mounted.unmount()
    try mounted.expectSound()
    try mounted.mountAgain()
    #expect(try run("cat set/part/a new/part/b", in: mounted) == "1\n2\n")
  }
  @Test func thousandsAreListedOnceBesideThoseOfTheVolume() throws {
    let mounted = try makeMounted()
    let make = "cd slots/a && seq -f xid-%g 3000 | xargs touch && seq -f kept-%g 1000 | xargs touch"
    #expect(try run(make, in: mounted) == "")
    for list in ["ls -U", "find . -type f -printf '%f\\n'"] {
      let names = try run("cd slots/a && \(list)", in: mounted).split(separator: "\n")
      #expect(names.count == 4000 && Set(names).count == 4000)
    }
    let rest = "cd slots && rm -f a/xid-*[02468] && ls a | wc -l && rm -r a && ls"
    #expect(try run(rest, in: mounted) == "2500\n")
  }

  @Test func theirRoomIsBounded() throws {
    let mounted = try makeMounted(limit: .mebibytes(8))
    let refused = try run("dd if=/dev/zero of=tmp/a bs=64K count=200 status=none", in: mounted)
    #expect(refused.contains("No space left on device"))
    #expect(try run("stat -c %s tmp/a && rm tmp/a", in: mounted) == "\(8 << 20)\n")
    // The kernel tells a moment later that nobody has it any more.
    var text = "failed"
    for _ in 0..<6000 where text.contains("failed") {
      text = try run("dd if=/dev/zero of=tmp/b bs=64K count=100 status=none", in: mounted)
      if text.contains("failed") { usleep(10_000) }
    }
    #expect(text == "")
    // The file behind them has no name.
    #expect(try FileManager.default.contentsOfDirectory(atPath: disk.path) == [])
  }
  /// The last write has room for its first part only, and must not be told that all of it is there.
  @Test func aSynchronousWriteTellsWhatItHasWritten() throws {
    let mounted = try makeMounted(limit: .mebibytes(8))
    let refused = try run("dd if=/dev/zero of=tmp/a bs=700K count=12 oflag=dsync status=none", in: mounted)
    #expect(refused.contains("No space left on device"))
    #expect(try run("stat -c %s tmp/a", in: mounted) == "\(8 << 20)\n")
  }
  @Test(.enabled(if: geteuid() == 0, "only root can mount a small disk"))
  func nothingIsBehindTheEndOnAFullDisk() throws {
    let small = try disk.make("small")
    try #require(try Mounted.shell("mount -t tmpfs -o size=1m tmpfs \(small)"))
    let space = try ScratchSpace(ScratchFiles(on: small, limit: .mebibytes(64), []))
    let files = (2..<4).map { LocalFile(FileAttributes(InodeNumber($0), .file, at: 0), on: space) }
    func write(_ file: LocalFile, at offset: UInt64, _ count: Int) throws -> Int {
      try [UInt8](repeating: 7, count: count).withUnsafeBytes { try file.write(at: offset, $0) }
    }
    #expect(try write(files[0], at: 512 << 10, 4096) == 4096)
    #expect(try write(files[1], at: 0, 960 << 10) == 960 << 10)
    // There is room for some of these pages.
    #expect(throws: FileSystemError(.noSpace, operation: "write")) { _ = try write(files[0], at: 516 << 10, 400 << 10) }
    #expect(files[0].attributes.size == 516 << 10)
    try files[0].resize(to: 1 << 20)
    var bytes = [UInt8](repeating: 1, count: 508 << 10)
    #expect(try bytes.withUnsafeMutableBytes { try files[0].read(at: 516 << 10, into: $0) } == 508 << 10)
    #expect(bytes.allSatisfy { $0 == 0 })
  }
  @Test func othersMayNotReadThem() throws {
    let mounted = try makeMounted()
    #expect(
      try run("umask 077; chmod 700 tmp; echo 1 > slots/a/xid-1; stat -c %a slots/a/xid-1", in: mounted) == "600\n")
    #expect(try run("chown 1234 slots/a/xid-1; stat -c %u slots/a/xid-1", in: mounted) == "1234\n")
  }

  /// Random writes, cuts and holes, beside the same in an array.
  @Test(arguments: 0..<8) func contentsAreWhatWasWritten(seed: Int) throws {
    let space = try ScratchSpace(ScratchFiles(on: disk.path, limit: .mebibytes(64), []))
    var random = UInt64(seed) &* 0x9E37_79B9_7F4A_7C15 &+ 1
    func below(_ limit: Int) -> Int {
      random = random &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
      return Int(random >> 33) % limit
    }
    // Two in turn: what one gives back, the other gets.
    var files = (0..<2).map { i in
      (LocalFile(FileAttributes(InodeNumber(UInt64(i + 2)), .file, at: 0), on: space), [UInt8]())
    }
    for step in 0..<300 {
      let which = below(2)
      let (offset, count) = (below(3 << 20), below(below(2) == 0 ? 300 : 300_000))
      let file = files[which].0
      switch below(6) {
      case 0:
        try file.resize(to: UInt64(offset))
        let old = files[which].1
        files[which].1 = Array(old.prefix(offset)) + [UInt8](repeating: 0, count: max(0, offset - old.count))
      case 1:
        try file.punchHole(at: UInt64(offset), count: UInt64(count))
        for i in offset..<max(offset, min(files[which].1.count, offset + count)) { files[which].1[i] = 0 }
      default:
        let bytes = [UInt8](repeating: UInt8(truncatingIfNeeded: step + 1), count: count)
        #expect(try bytes.withUnsafeBytes { try file.write(at: UInt64(offset), $0) } == count)
        if count == 0 { continue }
        if files[which].1.count < offset + count {
          files[which].1 += [UInt8](repeating: 0, count: offset + count - files[which].1.count)
        }
        files[which].1.replaceSubrange(offset..<(offset + count), with: bytes)
      }
      guard step % 20 == 19 else { continue }
      for (file, expected) in files {
        var got = [UInt8](repeating: 255, count: expected.count + 10)
        let count = try got.withUnsafeMutableBytes { try file.read(at: 0, into: $0) }
        #expect(count == expected.count)
        #expect(got.prefix(count) == expected[...], "seed \(seed), step \(step)")
      }
    }
    files = []
    #expect(space.used == 0)
  }
}
