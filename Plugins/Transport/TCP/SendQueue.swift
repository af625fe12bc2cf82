/// The encoded frames of a connection that have not been encrypted yet.
///
/// A large body is not copied, so a batch of records is in memory only once, however many connections it waits for.
struct SendQueue: Sendable {
  /// The size from which a body is shared; smaller ones are copied, so that several fit into one TLS record.
  static let sharedBytesMin = 32 << 10
  /// The most bytes that `removeNext` passes at once, which is a multiple of the size of a TLS record.
  static let stepBytes = 64 << 10

  /// The number of queued bytes.
  private(set) var count = 0
  private var parts: [[UInt8]] = []
  /// The number of bytes that have been removed from the first part.
  private var offset = 0
  /// The headers and small bodies that follow `parts`, in a reused buffer of fewer than `stepBytes`.
  private var tail: [UInt8] = []

  mutating func append(_ frame: Frame) {
    count += Frame.headerBytes + frame.body.count
    let isShared = frame.body.count >= Self.sharedBytesMin
    if isShared { frame.encodeHeader(into: &tail) } else { frame.encode(into: &tail) }
    guard isShared || tail.count >= Self.stepBytes else { return }
    parts.append(tail)
    tail = []
    if isShared { parts.append(frame.body) }
  }

  /// Removes the next bytes, lends them to `body`, and returns its result.
  mutating func removeNext<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
    guard let part = parts.first else {
      defer { tail.removeAll(keepingCapacity: true) }
      count = 0
      return tail.withUnsafeBytes(body)
    }
    let range = offset..<min(part.count, offset + Self.stepBytes)
    (count, offset) = (count - range.count, range.upperBound)
    if offset == part.count {
      parts.removeFirst()
      offset = 0
    }
    return part.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[range])) }
  }
}
