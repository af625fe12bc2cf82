import BorealisCore
import BorealisStorageFleet
import BorealisStorageNode
import BorealisWire

extension ClusterStatus {
  /// The progress of a storage node that fetches data from other nodes.
  public struct Copy: Sendable, Codable, Hashable, CustomStringConvertible {
    /// The bytes that the node has received.
    public var copiedBytes: UInt64
    /// An estimate of the remaining bytes, which may include pages that the node already has and will not fetch.
    public var remainingBytes: UInt64
    /// The recent transfer rate.
    public var bytesPerSecond: UInt64
    /// An estimate of the remaining time; nil while the copy makes no progress.
    public var secondsLeft: UInt64?

    init(_ progress: CopyProgress) {
      (copiedBytes, remainingBytes) = (progress.copiedBytes, progress.remainingBytes)
      (bytesPerSecond, secondsLeft) = (progress.bytesPerSecond, progress.secondsLeft)
    }

    /// The progress in one line, as `borealis status` shows it.
    public var description: String {
      let time = secondsLeft.map { $0 < 120 ? "about \($0) s" : "about \($0 / 60) min" } ?? "no progress at the moment"
      return "\(ByteCount(copiedBytes)) received at \(ByteCount(bytesPerSecond))/s, "
        + "up to \(ByteCount(remainingBytes)) left, \(time)"
    }
  }
}

extension Cluster {
  /// Describes a node that is rebuilding or catching up; nil for any other node.
  func describeCopy(of report: NodeReport, _ groups: [GroupConfiguration]) -> String? {
    let rebuilding = copying(of: report, groups)
    guard let progress = report.statistics?.copy else { return rebuilding }
    return (rebuilding.map { "\($0); " } ?? "catching up: ") + ClusterStatus.Copy(progress).description
  }
}
