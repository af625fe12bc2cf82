/// The resources that a comparison has used on one server.
package struct ComparisonWork: Equatable, Sendable {
  /// The time that its statements have taken.
  var seconds: Double = 0
  /// The bytes that the server has read into its buffer pool meanwhile.
  var bytes: UInt64 = 0
}

/// Limits a comparison to a share of the time and of the reads of its two servers.
///
/// The limits follow the smaller buffer pool, which is half of an instance's memory and so also indicates its CPUs.
/// They are far below the use at which an instance of that size would scale.
package struct ComparisonPace: Equatable, Sendable {
  /// The time in which a comparison may read as many bytes as the buffer pool holds, and that on a serverless instance.
  private static let (poolSeconds, serverlessPoolSeconds): (Double, Double) = (300, 1800)
  /// The buffer pool of the smallest serverless instance, below which the limits do not fall.
  private static let poolBytesMin: UInt64 = 512 << 20

  var poolBytes: UInt64
  /// The number of readers, which share the writer's time.
  var readers: Int = 1
  /// Whether the reader's capacity can change.
  var isServerless: Bool = true
  /// Whether the writer's capacity can change, or is not known to be fixed.
  var isWriterServerless: Bool = true

  private var sizeBytes: UInt64 { max(Self.poolBytesMin, poolBytes) }
  /// The share of one CPU: 5 %, or down to 1 % for a small serverless instance.
  var share: Double { isServerless ? min(0.05, 0.02 * Double(sizeBytes) / Double(1 << 30)) : 0.05 }
  /// The size of the largest table that is read in one statement, which must not make an instance scale.
  var wholeBytesMax: UInt64 { sizeBytes / (isServerless ? 128 : 16) }
  /// The time for which statements should run before a pause.
  package var stepSeconds: Double { share }

  /// Returns the length of the pause after a step; `factor` multiplies the share of the time.
  package func pauseSeconds(writer: ComparisonWork, reader: ComparisonWork, factor: Double = 1) -> Double {
    let forTime: Double = (writer.seconds * Double(readers) + reader.seconds) / (share * factor)
    func forReads(_ work: ComparisonWork, isServerless: Bool) -> Double {
      Double(work.bytes) / Double(sizeBytes) * (isServerless ? Self.serverlessPoolSeconds : Self.poolSeconds)
    }
    let forWriter: Double = forReads(writer, isServerless: isWriterServerless) * Double(readers)
    // The upper limit keeps one statement that has waited for a frozen server from stopping the comparison for hours.
    return min(120, max(forTime, forWriter, forReads(reader, isServerless: isServerless)))
  }
}
