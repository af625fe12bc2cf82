/// The times in which the latest small batches have reached their write quorum.
///
/// Large batches are left out, because their time depends on the bandwidth rather than on the cost of one commit.
struct QuorumSamples: Sendable {
  private static let countMax: Int = 128
  private static let batchBytesMax: Int = 32 << 10

  private var nanoseconds: [UInt64] = Array(repeating: 0, count: QuorumSamples.countMax)
  /// The number of samples since the last `take`, including those that were overwritten.
  private var count: Int = 0

  mutating func note(nanoseconds time: UInt64, of group: WriterGroup) {
    guard group.sentCount > 0, group.batches[group.sentCount - 1].bytes.count <= Self.batchBytesMax else { return }
    nanoseconds[count % Self.countMax] = time
    count += 1
  }
  mutating func take() -> [UInt64] { Array(nanoseconds.prefix(exchange(&count, with: 0))) }
}

extension VolumeWriter {
  /// Returns the nanoseconds to the write quorum of the latest small batches since the last call, in no defined order.
  package mutating func takeQuorumSamples() -> [UInt64] { quorumSamples.take() }
}
