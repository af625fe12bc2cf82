import BorealisCore

/// A filter with which a storage node reduces a page to what a scan needs.
///
/// Filters are a storage node's only knowledge of an engine's page format.
package protocol PageFilter: Sendable {
  /// The number that identifies this kind of filter in a request.
  static var kind: UInt8 { get }
  /// Decodes a filter, or returns nil if the bytes are invalid.
  init?(_ bytes: [UInt8])
  var encoded: [UInt8] { get }
  /// Appends the reduced page to `output`, or returns false if the page must be sent unchanged.
  ///
  /// It must append no more bytes than a page has, and must not trap on any input.
  func reduce(_ page: UnsafeRawBufferPointer, into output: inout [UInt8]) -> Bool
}

/// The filter that is appended to a `readPages` message, which is then sent with the kind byte `messageKind`.
///
/// The reply is an ordinary `pageRun`. A node that does not know the filter returns whole pages.
package struct FilteredRead: Hashable, Sendable {
  package static let messageKind: UInt8 = 37
  /// The maximum size of an encoded filter.
  package static let filterBytesMax = 4096

  /// One bit for each page of the `readPages` range, lowest bit first; a page whose bit is 0 is returned empty.
  package var wanted: UInt64
  package let filterKind: UInt8
  package let filter: [UInt8]

  package init<Filter: PageFilter>(_ filter: Filter, wanted: UInt64) {
    self.init(wanted: wanted, filterKind: Filter.kind, filter: filter.encoded)
  }
  private init(wanted: UInt64, filterKind: UInt8, filter: [UInt8]) {
    (self.wanted, self.filterKind, self.filter) = (wanted, filterKind, filter)
  }

  /// Returns whether a message has the kind byte `messageKind`, without checking its other bytes.
  package static func isOne(_ bytes: [UInt8]) -> Bool { bytes.count > 5 && bytes[5] == messageKind }
  /// Encodes `read`, which must be a `readPages` message, followed by this filter.
  package func encoded(_ read: Message, _ header: MessageHeader) -> [UInt8] {
    var bytes = Message.begin(kind: Self.messageKind, header, capacity: 64 + filter.count)
    read.encodeBody(into: &bytes)
    bytes.appendInteger(wanted)
    bytes.append(filterKind)
    bytes.appendInteger(UInt32(filter.count))
    bytes.append(contentsOf: filter)
    Message.seal(&bytes)
    return bytes
  }
  /// Decodes a message of this kind into the `readPages` and what follows it.
  package static func decode(_ bytes: [UInt8]) throws(DecodeError) -> (MessageHeader, read: Message, FilteredRead) {
    try bytes.withUnsafeBytesTyped { raw throws(DecodeError) in
      var reader = ByteReader(raw, structure: "filteredRead")
      let header = try Message.decodeEnvelope(from: &reader, verifying: true).header
      // 33 is the kind byte of `readPages`.
      let read = try Message.decodeBody(kind: 33, from: &reader, bytes: bytes)
      let (wanted, kind, size) = (try reader.u64(), try reader.u8(), try reader.count(itemSize: 1))
      guard size <= filterBytesMax else { throw DecodeError(.invalidField, "filteredRead", offset: reader.offset) }
      let filter = try reader.array(size)
      try reader.finish()
      return (header, read, FilteredRead(wanted: wanted, filterKind: kind, filter: filter))
    }
  }
}
