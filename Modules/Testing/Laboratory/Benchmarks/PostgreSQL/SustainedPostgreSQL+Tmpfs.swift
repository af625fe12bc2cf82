import BorealisControl
import BorealisSystem
import Foundation

// Compares a bulk load with all files in memory, where the disk that all copies would share is no limit.
extension SustainedPostgreSQL {
  private static let tmpfsNames: [String] = ["tmpfs-copy", "tmpfs-index"]

  var tmpfs: Benchmark {
    Benchmark(names: Self.tmpfsNames) { work, _ in
      let (point, bytes): (String, Int) = (work + "/tmpfs", scale * 3_000_000)
      let needed: UInt64 = UInt64(bytes) * 20 + (1 << 30)
      guard geteuid() == 0 else {
        throw BenchError("the tmpfs- benchmarks require root, because they mount a file system; run them with sudo")
      }
      guard SystemInfo.memoryBytes >= needed else {
        throw BenchError("the tmpfs- benchmarks require \(needed >> 20) MiB of memory; use a lower --sustained-scale")
      }
      try Files.makeDirectory(point, mode: 0o711)
      try MachineDisks.run("mount", "-t", "tmpfs", "-o", "size=\(needed),mode=711", "tmpfs", point)
      // If this fails, the benchmark's directory is kept with the mount.
      defer { _ = try? MachineDisks.run("umount", "--lazy", point) }
      try writeRows(to: point + "/rows.csv", bytes: bytes)
      return try wait {
        try await compare(in: point) { server in
          let (copy, index): (Double, Double) = try await copyAndIndex(server, from: point + "/rows.csv")
          return [
            Figure(Self.tmpfsNames[0], Double(bytes) / 1e6 / copy, "MB/s"), Figure(Self.tmpfsNames[1], index, "s"),
          ]
        }
      }
    }.stating(scale: scale)
  }
}
