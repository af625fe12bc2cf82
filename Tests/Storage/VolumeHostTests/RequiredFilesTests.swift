import Borealis
import BorealisTestSupport
import Foundation
import Testing

@Suite("A scrub verifies the small files that a start needs")
struct RequiredFilesTests {
  /// Changes one byte in place; a fault of the device also leaves the modification time unchanged.
  private func damage(_ path: String, at offset: Int, to byte: (UInt8) -> UInt8, keepingTime: Bool) throws {
    var before = stat()
    try #require(stat(path, &before) == 0)
    let bytes: Data = try Data(contentsOf: URL(fileURLWithPath: path))
    let file = try FileHandle(forWritingTo: URL(fileURLWithPath: path))
    try file.seek(toOffset: UInt64(offset))
    try file.write(contentsOf: [byte(bytes[offset])])
    try file.close()
    if keepingTime { try #require(utimensat(AT_FDCWD, path, [before.st_atim, before.st_mtim], 0) == 0) }
  }

  @Test("each damaged byte of the volume's identity and metadata is repaired", arguments: [true, false])
  func volumeFiles(keepingTime: Bool) throws {
    let directory = try TemporaryDirectory()
    var fleet = try StorageFleet.files(at: directory.path)
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    try volume.waitUntilDurable(try volume.write { $0.write(page(1), at: 0, [3]) })
    for path in ["volume.id", "volume.meta"].map({ "\(directory.path)/\($0)" }) {
      let intact: Data = try Data(contentsOf: URL(fileURLWithPath: path))
      // A start ignores the last byte, which is a line feed.
      for offset in 0..<(intact.count - 1) {
        try damage(path, at: offset, to: { $0 ^ 1 }, keepingTime: keepingTime)
        try fleet.scrubRequiredFiles()
        try #require(try Data(contentsOf: URL(fileURLWithPath: path)) == intact, "byte \(offset) of \(path)")
      }
    }
    volume.close()
    fleet.stop()
    fleet = try StorageFleet.files(at: directory.path)
    #expect(try Volume.open(on: fleet).bytes(page(1))[0] == 3)
  }

  @Test("damage that leaves a file valid is undone, an edit is kept, and an invalid edit fails the scrub")
  func editedFile() throws {
    let directory = try TemporaryDirectory()
    let fleet = try StorageFleet.files(at: directory.path)
    defer { fleet.stop() }
    let path: String = directory.path + "/settings.json"
    try "[10]".write(toFile: path, atomically: true, encoding: .utf8)
    fleet.require([
      RequiredFile(path) {
        _ = try JSONDecoder().decode([Int].self, from: Data(contentsOf: URL(fileURLWithPath: path)))
      }
    ])
    func textAfterScrub() throws -> String {
      _ = try fleet.scrub(NodeID(0), starts: true)
      return try String(contentsOfFile: path, encoding: .utf8)
    }
    try damage(path, at: 2, to: { $0 ^ 1 }, keepingTime: true)
    #expect(try textAfterScrub() == "[10]")
    try "[200]".write(toFile: path, atomically: true, encoding: .utf8)
    #expect(try textAfterScrub() == "[200]")
    try "[2".write(toFile: path, atomically: true, encoding: .utf8)
    #expect(#expect(throws: StorageBackendError.self) { try textAfterScrub() }?.detail.contains(path) == true)
    #expect(try String(contentsOfFile: path, encoding: .utf8) == "[2")
  }

  @Test("the files of another volume that has taken the directory's path stay unchanged")
  func replacedDirectory() throws {
    let directory = try TemporaryDirectory()
    let place: String = directory.path + "/volume"
    let (old, other) = (try StorageFleet.files(at: place), try StorageFleet.files(at: place + ".new"))
    defer { old.stop() }
    try Volume.create(on: other, options: VolumeOptions(policy: .aurora)).close()
    other.stop()
    let identity: String = try String(contentsOfFile: place + ".new/volume.id", encoding: .utf8)
    for name in ["volume.id", "volume.meta"] { try #require(rename("\(place).new/\(name)", "\(place)/\(name)") == 0) }
    #expect(throws: StorageBackendError.self) { try old.scrubRequiredFiles() }
    #expect(try String(contentsOfFile: place + "/volume.id", encoding: .utf8) == identity)
  }
}
