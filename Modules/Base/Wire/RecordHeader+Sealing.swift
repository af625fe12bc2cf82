import BorealisCore

extension RecordHeader {
  /// Marks the record from `start` to the end of `buffer` as a consistency point, and sets its timestamp and checksum.
  ///
  /// The writer needs this because it learns only after encoding the records which record of a mini-transaction is the
  /// last one.
  @usableFromInline package static func sealAsConsistencyPoint(
    at start: Int, timestamp: UInt64, in buffer: inout [UInt8]
  ) {
    precondition(start >= 0 && buffer.count - start >= encodedSize)
    buffer[start + 65] = 1
    buffer.storeInteger(timestamp, at: start + 72)
    seal(at: start, in: &buffer)
  }
}
