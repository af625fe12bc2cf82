import BorealisTestSupport
import BorealisSystem
import Testing

/// A file as a disk of 32 MiB with ext4 on it.
final class LoopDisk: Sendable {
  /// Whether there can be one: root, with loop devices.
  static let isPossible: Bool =
    geteuid() == 0 && access("/dev/loop-control", R_OK | W_OK) == 0 && TemporaryDirectory.canMount

  /// Holds the disk's file, on a file system that is smaller.
  let holder: TemporaryDirectory
  /// Where the disk is mounted.
  let path: String

  /// With options of `mkfs.ext4` and `mount`; to be unmounted.
  init(format: String = "", mount: String = "defaults") throws {
    holder = try TemporaryDirectory(mounting: 16 << 20)
    path = holder.path + "/disk"
    let image = holder.path + "/image"
    let commands = [
      "mkdir \(path)", "truncate -s 32M \(image)", "mkfs.ext4 -q -F \(format) \(image)",
      "mount -o loop,\(mount) \(image) \(path)",
    ]
    guard system(commands.joined(separator: " && ")) == 0 else {
      throw TestFailure("no disk of a file: this needs e2fsprogs and mount")
    }
  }
  func unmount() { _ = umount2(path, Int32(MNT_DETACH)) }

  /// How often the disk was flushed.
  func flushes() throws -> Int {
    var status = stat()
    try #require(stat(path, &status) == 0)
    let minor = status.st_dev & 0xff | (status.st_dev >> 12) & 0xfff00
    let file = try #require(fopen("/sys/dev/block/7:\(minor)/stat", "r"))
    defer { fclose(file) }
    var line = [CChar](repeating: 0, count: 512)
    _ = fgets(&line, 512, file)
    // Field 16 (Documentation/block/stat.rst).
    let fields = String(decoding: line.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
      .split { $0 == " " || $0 == "\n" }
    return try #require(fields.count > 15 ? Int(fields[15]) : nil)
  }
  /// How many transactions the file system's journal has committed.
  func commits() throws -> Int {
    var status = stat()
    try #require(stat(path, &status) == 0)
    let minor = status.st_dev & 0xff | (status.st_dev >> 12) & 0xfff00
    let file = try #require(fopen("/proc/fs/jbd2/loop\(minor)-8/info", "r"))
    defer { fclose(file) }
    var line = [CChar](repeating: 0, count: 512)
    _ = fgets(&line, 512, file)
    // "17 transactions (16 requested), …"
    return try #require(Int(String(decoding: line.prefix { $0 > 32 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)))
  }
  /// Has the system write what it has in its page cache, as it does by itself after a while.
  func writeBack() { _ = system("sync -f \(path) 2> /dev/null") }
  /// Has writes fail from now on, but for blocks that were written before.
  func fillUp() {
    // What the file system says of itself can be written again.
    writeBack()
    _ = system("cat /dev/zero > \(holder.path)/filler 2> /dev/null")
  }
}
