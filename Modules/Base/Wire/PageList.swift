import BorealisCore

/// Pages and the LSNs of their newest versions, which two storage nodes compare so that only changed pages are copied.
///
/// A list follows the body of a `pullBaseline` or a `baseline`, the request and the reply of a page copy. A message
/// with a list has the kind byte `requestKind` or `replyKind` instead of its usual 23 or 24. In a request, the list
/// names the pages that the requester already has. In a reply, it names the pages whose images were omitted because
/// they are unchanged or, if `hasUnreadable` is set, corrupt.
package struct PageList: Hashable, Sendable {
  /// One page.
  package struct Entry: Hashable, Sendable {
    package var page: PageID
    package var lsn: LSN

    package init(page: PageID, lsn: LSN) {
      self.page = page
      self.lsn = lsn
    }
  }

  /// The message kinds of a request and a reply that carry a list.
  package static let (requestKind, replyKind): (UInt8, UInt8) = (35, 36)

  /// The pages, in ascending order.
  package var entries: [Entry]
  /// Whether the sender of a request has more pages after these, so that the reply must end at the last entry.
  package var hasMore: Bool
  /// Whether the list of a reply includes pages that the sender cannot read; the flag shares its byte with `hasMore`.
  ///
  /// Earlier releases ignore it. They find that they lack a listed page, and repeat their request.
  package var hasUnreadable: Bool {
    get { hasMore }
    set { hasMore = newValue }
  }

  package init(_ entries: [Entry] = [], hasMore: Bool = false) {
    self.entries = entries
    self.hasMore = hasMore
  }

  /// Appends the list as runs of consecutive pages, which takes little more than 8 bytes for each page.
  fileprivate func encode(into b: inout [UInt8]) {
    var runs: [Range<Int>] = []
    for (k, entry) in entries.enumerated() {
      if k > 0, entries[k - 1].page.object == entry.page.object, entries[k - 1].page.index &+ 1 == entry.page.index {
        runs[runs.count - 1] = runs[runs.count - 1].lowerBound..<(k + 1)
      } else {
        runs.append(k..<(k + 1))
      }
    }
    b.append(hasMore ? 1 : 0)
    b.appendInteger(UInt32(runs.count))
    for run in runs {
      entries[run.lowerBound].page.encode(into: &b)
      b.appendInteger(UInt32(run.count))
      for entry in entries[run] { b.append(entry.lsn) }
    }
  }

  fileprivate init(from r: inout ByteReader) throws(DecodeError) {
    hasMore = try r.bool()
    entries = []
    for _ in 0..<(try r.count(itemSize: 20)) {
      let at = r.offset
      let first = try PageID(from: &r)
      let count = UInt64(try r.count(itemSize: 8))
      guard count > 0, first.index <= .max - (count - 1), entries.last.map({ $0.page < first }) ?? true else {
        throw DecodeError(.invalidField, "pageList", offset: at)
      }
      for k in 0..<count {
        entries.append(Entry(page: PageID(object: first.object, index: first.index + k), lsn: try r.lsn()))
      }
    }
  }
}

extension Message {
  /// Encodes a `pullBaseline` or a `baseline` followed by `list`; if `list` is nil, the message can be of any kind.
  package func encoded(_ header: MessageHeader, with list: PageList?) -> [UInt8] {
    guard let list else { return encoded(header) }
    precondition(kind == 23 || kind == 24, "only the messages of a page copy carry a page list")
    var b = Message.begin(kind: kind == 23 ? PageList.requestKind : PageList.replyKind, header, capacity: 64)
    encodeBody(into: &b)
    list.encode(into: &b)
    Message.seal(&b)
    return b
  }

  /// Decodes any message that a storage node can receive, including those that carry a page list.
  package static func decodeWithList(
    _ bytes: [UInt8], verifying: Bool = true
  ) throws(DecodeError) -> (header: MessageHeader, message: Message, list: PageList?) {
    guard bytes.count > 5, bytes[5] == PageList.requestKind || bytes[5] == PageList.replyKind else {
      let (header, message) = try decode(bytes, verifying: verifying)
      return (header, message, nil)
    }
    return try bytes.withUnsafeBytesTyped {
      raw throws(DecodeError) -> (header: MessageHeader, message: Message, list: PageList?) in
      var r = ByteReader(raw, structure: "message")
      let (header, kind) = try decodeEnvelope(from: &r, verifying: verifying)
      let message = try decodeBody(kind: kind == PageList.requestKind ? 23 : 24, from: &r, bytes: bytes)
      let list = try PageList(from: &r)
      try r.finish()
      return (header, message, list)
    }
  }
}
