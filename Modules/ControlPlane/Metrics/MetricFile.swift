import BorealisCore
import BorealisSystem

/// The metric samples of the cluster or of one instance on one day, in a file with a slot of 512 bytes for each minute.
///
/// A slot holds the CRC-32C of its other bytes (`u32`), the format (`u8`), the number of entries (`u8`), the minute
/// since the Unix epoch (`u32`), and the entries. An entry holds the metric (`u8`), the count (`u16`), and the sum, the
/// minimum and the maximum (`f64`). Numbers are little-endian. A slot that is not valid has no samples.
struct MetricFile: Hashable {
  typealias Minute = [ClusterMetric: MetricStatistics]

  static let minutesPerDay = 1440
  private static let format: UInt8 = 1
  private static let (slotBytes, headerBytes, entryBytes) = (512, 10, 27)
  private static let entriesMax = (slotBytes - headerBytes) / entryBytes

  /// The day since the Unix epoch.
  let day: Int
  let source: MetricSource

  /// `DAY.cluster`, `DAY.writer.INSTANCE` or `DAY.reader.INSTANCE`.
  var name: String {
    switch source {
    case .cluster: "\(day).cluster"
    case .writer(let instance): "\(day).writer.\(instance)"
    case .reader(let instance): "\(day).reader.\(instance)"
    }
  }

  /// Lists the metric files in a folder, and ignores all other names there.
  static func all(in folder: String) -> [MetricFile] {
    Files.names(in: folder).compactMap { name in
      let parts = name.split(separator: ".", maxSplits: 2).map(String.init)
      guard parts.count > 1, let day = UInt16(parts[0]).map(Int.init) else { return nil }
      switch (parts[1], parts.count) {
      case ("cluster", 2): return MetricFile(day: day, source: .cluster)
      case ("writer", 3): return MetricFile(day: day, source: .writer(parts[2]))
      case ("reader", 3): return MetricFile(day: day, source: .reader(parts[2]))
      default: return nil
      }
    }
  }

  /// Calls `body` with each entry that this file has for `minutes`, which are counted from the Unix epoch.
  func read(_ minutes: Range<Int>, in folder: String, _ body: (Int, ClusterMetric, MetricStatistics) -> Void) {
    let minutes = minutes.clamped(to: day * Self.minutesPerDay..<(day + 1) * Self.minutesPerDay)
    guard !minutes.isEmpty else { return }
    let descriptor = open(folder + "/" + name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
    guard descriptor >= 0 else { return }
    defer { close(descriptor) }
    var bytes = [UInt8](repeating: 0, count: Self.slotBytes)
    for minute in minutes {
      // A concurrent write can make the checksum fail, so read an invalid slot a second time.
      for _ in 0..<2 {
        guard pread(descriptor, &bytes, Self.slotBytes, Self.offset(of: minute)) == Self.slotBytes else { return }
        if bytes[4] != Self.format || Self.decode(bytes, minute, { body(minute, $0, $1) }) { break }
      }
    }
  }
  /// Adds samples to those that a minute already has, without flushing; returns whether they were written.
  func add(_ samples: Minute, to minute: Int, in folder: String) -> Bool {
    var all = samples
    read(minute..<minute + 1, in: folder) { _, metric, old in all[metric] = all[metric].map { $0 + old } ?? old }
    let descriptor = open(folder + "/" + name, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0o600)
    guard descriptor >= 0 else { return false }
    defer { close(descriptor) }
    return pwrite(descriptor, Self.encode(all, minute), Self.slotBytes, Self.offset(of: minute)) == Self.slotBytes
  }

  private static func offset(of minute: Int) -> off_t { off_t(minute % minutesPerDay * slotBytes) }

  private static func encode(_ samples: Minute, _ minute: Int) -> [UInt8] {
    func bytes(_ value: some FixedWidthInteger) -> [UInt8] { withUnsafeBytes(of: value.littleEndian) { Array($0) } }
    let entries = samples.sorted { $0.key.rawValue < $1.key.rawValue }.prefix(entriesMax)
    var body = [format, UInt8(entries.count)] + bytes(UInt32(clamping: minute))
    for (metric, entry) in entries {
      body += [metric.rawValue] + bytes(UInt16(clamping: entry.count))
      for value in [entry.sum, entry.minimum, entry.maximum] { body += bytes(value.bitPattern) }
    }
    body += [UInt8](repeating: 0, count: slotBytes - 4 - body.count)
    return bytes(CRC32C.checksum(body)) + body
  }
  /// Returns whether a slot is valid, and if so, calls `body` with the entries of the metrics that this release knows.
  private static func decode(_ slot: [UInt8], _ minute: Int, _ body: (ClusterMetric, MetricStatistics) -> Void) -> Bool
  {
    slot.withUnsafeBytes { slot in
      func number<T: FixedWidthInteger & BitwiseCopyable>(at offset: Int, _ type: T.Type) -> T {
        T(littleEndian: slot.loadUnaligned(fromByteOffset: offset, as: type))
      }
      func real(at offset: Int) -> Double { Double(bitPattern: number(at: offset, UInt64.self)) }
      guard number(at: 0, UInt32.self) == CRC32C.checksum(UnsafeRawBufferPointer(rebasing: slot[4...])),
        number(at: 6, UInt32.self) == minute, slot[5] <= entriesMax
      else { return false }
      for offset in stride(from: headerBytes, to: headerBytes + Int(slot[5]) * entryBytes, by: entryBytes) {
        var entry = MetricStatistics(real(at: offset + 3))
        (entry.minimum, entry.maximum) = (real(at: offset + 11), real(at: offset + 19))
        entry.count = Int(number(at: offset + 1, UInt16.self))
        if let metric = ClusterMetric(rawValue: slot[offset]), entry.count > 0 { body(metric, entry) }
      }
      return true
    }
  }
}
