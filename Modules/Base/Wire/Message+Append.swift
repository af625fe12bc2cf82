import BorealisCore

// The writer encodes records directly into an `append` message, and knows the other fields only when it sends the
// message. These functions access the fields in place, so that the batch need not be decoded or copied.
extension Message {
  private static let appendKind: UInt8 = 1
  private static let streamKind: UInt8 = 28
  private static let membershipEpochOffset = 40
  private static var vdlOffset: Int { MessageHeader.encodedSize }
  private static var minReadPointOffset: Int { vdlOffset + 8 }
  private static var recordsOffset: Int { minReadPointOffset + 8 }

  /// The records of an append message that this process has encoded.
  package static func records(ofAppend append: [UInt8]) -> RecordBatch {
    RecordBatch(bytes: append, range: recordsOffset..<append.count)
  }

  /// Begins an `append` message, to which the caller adds records before it calls `sealAppend`.
  package static func beginAppend(_ header: MessageHeader, capacity: Int) -> [UInt8] {
    var bytes = begin(kind: appendKind, header, capacity: capacity)
    bytes.append(LSN.zero)
    bytes.append(LSN.zero)
    return bytes
  }
  /// Fills in the fields of an `append` message, including its length and checksum.
  package static func sealAppend(_ bytes: inout [UInt8], epoch: MembershipEpoch, vdl: LSN, minReadPoint: LSN) {
    bytes.storeInteger(vdl.value, at: vdlOffset)
    bytes.storeInteger(minReadPoint.value, at: minReadPointOffset)
    reseal(&bytes, epoch: epoch)
  }
  /// Changes the membership epoch of a message, and updates its length and checksum.
  package static func reseal(_ bytes: inout [UInt8], epoch: MembershipEpoch) {
    bytes.storeInteger(epoch.value, at: membershipEpochOffset)
    seal(&bytes)
  }
  /// Encodes a `stream` message with the records of an encoded `append` message.
  package static func encodedStream(ofAppend append: [UInt8], vdl: LSN, _ header: MessageHeader) -> [UInt8] {
    let records = append[recordsOffset...]
    var bytes = begin(kind: streamKind, header, capacity: 8 + records.count)
    bytes.append(vdl)
    bytes.append(contentsOf: records)
    seal(&bytes)
    return bytes
  }
}
