import BorealisTestSupport
import Borealis
import BorealisFileSystem
import BorealisMount
import BorealisService
import Foundation
import Synchronization
import Testing

@testable import BorealisCommandLine

/// What a mount refuses where it is told that there is little room.
@Suite("Mount: room", .serialized)
struct RoomTests {

  /// Runs `dd` on a file of the mount; what it said where it failed, nil where it did not.
  private static func write(
    _ mounted: Mounted, _ name: String, kibibytes: Int, at offset: Int
  ) throws -> String? {
    let outcome = try Programs.run([
      "dd", "if=/dev/zero", "of=\(mounted.path(name))", "bs=1024", "count=\(kibibytes)", "seek=\(offset)",
      "conv=notrunc", "status=none",
    ])
    return outcome.status == 0 ? nil : outcome.text
  }

  @Test func filesThatAreNotSmallGrowNoMore() throws {
    let flag = Flag()
    let mounted = try Mounted { $0.refusesGrowth = { flag.isOn } }
    #expect(try Self.write(mounted, "table", kibibytes: 1500, at: 0) == nil)
    flag.isOn = true
    let refused = try Self.write(mounted, "table", kibibytes: 8, at: 1500)
    #expect(refused?.contains("No space left on device") == true, "\(refused ?? "it was written")")
    let allocated = try Programs.run(["fallocate", "-l", "2M", mounted.path("table")])
    #expect(allocated.status != 0 && allocated.text.contains("No space left on device"), "\(allocated.text)")
    let size = try FileManager.default.attributesOfItem(atPath: mounted.path("table"))[.size] as? NSNumber
    #expect(size?.intValue == 1500 << 10)
    // Within it, in small files, and a new file that gets its size at once, as a segment of a log does.
    #expect(try Self.write(mounted, "table", kibibytes: 1500, at: 0) == nil)
    #expect(try Self.write(mounted, "small", kibibytes: 512, at: 0) == nil)
    #expect(try Self.write(mounted, "log", kibibytes: 1, at: 16383) == nil)
    #expect(try Self.write(mounted, "log", kibibytes: 8, at: 4000) == nil)
    // Room can be made, and comes back.
    #expect(try Mounted.shell("truncate -s 8K \(mounted.path("table")) && rm \(mounted.path("log"))"))
    flag.isOn = false
    #expect(try Self.write(mounted, "table", kibibytes: 2000, at: 0) == nil)
    #expect(try Self.write(mounted, "table", kibibytes: 8, at: 2000) == nil)
    try mounted.expectSound()
  }

  /// With `borealis mount`, logs are written however little room is left: a segment of PostgreSQL's is filled with
  /// zeros first.
  @Test func theCommandHasRoomForLogs() throws {
    let mounted = try Mounted { options in
      options.reserveSpace { MountCapacity(total: .gibibytes(64), free: .mebibytes(1023)) }
    }
    let segment = mounted.path("segment")
    #expect(try Mounted.shell("dd if=/dev/zero of=\(segment) bs=256K count=64 status=none"))
    let refused = try Self.write(mounted, "segment", kibibytes: 8, at: 16 << 10)
    #expect(refused?.contains("No space left on device") == true, "\(refused ?? "it was written")")
  }

  /// `borealis mount` keeps the last gibibyte for the nodes, of small disks a sixteenth, and does not call it free.
  @Test func theCommandLeavesRoom() throws {
    for (total, kept) in [(64, 1024), (8, 512)] as [(UInt64, UInt64)] {
      let room = Mutex(MountCapacity(total: .gibibytes(total), free: .mebibytes(kept + 100)))
      var options = MountOptions()
      options.reserveSpace { room.withLock { $0 } }
      let refusesGrowth = try #require(options.refusesGrowth)
      #expect(options.capacity?() == MountCapacity(total: .gibibytes(total), free: .mebibytes(100)))
      room.withLock { $0.free = .mebibytes(kept) }
      #expect(!refusesGrowth())
      room.withLock { $0.free = .mebibytes(kept - 1) }
      #expect(refusesGrowth())
      #expect(options.capacity?().free == ByteCount(0))
    }
  }
}
