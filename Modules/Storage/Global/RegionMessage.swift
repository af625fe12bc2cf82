import BorealisCore

/// A replication message between a secondary Region and its primary, in a session that the secondary starts.
///
/// Data is never retransmitted within a session. If a message is lost, the secondary starts a new session from its
/// durable *position*, which identifies the last commit of the primary that it has stored.
/// `Modules/Storage/Formats-Archive.md` specifies the format.
///
/// A secondary that cannot catch up from the log sends lists of page digests (`DigestList`), and the primary responds
/// with the pages that differ. A secondary mirrors the log when it stores records under the primary's LSNs.
package struct RegionMessage: Hashable, Sendable {
  package enum Body: Hashable, Sendable {
    /// Starts a session with the secondary's `Term` and position; a nil position requests a comparison of all pages.
    case hello(Term, GlobalPosition?)
    /// The digests of the secondary's pages in a range that begins where the previous list ended.
    case digests(number: UInt32, DigestList)
    /// How many batches the secondary has received, how many digest lists it has sent, and its durable position.
    case progress(batches: UInt64, lists: UInt32, GlobalPosition?)
    /// A replication batch (`PageChanges`) from the primary.
    ///
    /// `compared` is the number of digest lists processed, or nil if the session compares no pages. A duplicated
    /// `hello` can start two sequences of batches, so each sequence has a random `source` number that keeps the
    /// secondary from mixing them.
    case batch(source: UInt64, number: UInt64, compared: UInt32?, changes: [UInt8])
    /// The primary does not know the session or cannot continue it.
    ///
    /// `needsComparison` means that the secondary cannot catch up from the primary's log, so pages must be compared.
    case reset(needsComparison: Bool)
    /// The secondary asks the primary to skip LSNs.
    ///
    /// A secondary that mirrors the log sends nil to request an LSN gap. One that does not mirror yet sends its own
    /// next LSN. A volume's LSNs only increase, so that secondary cannot mirror records with lower LSNs. The primary
    /// therefore skips well beyond the LSN that it receives.
    case skipRequest(above: LSN?)
  }
  private static let version: UInt8 = 1

  /// A random number that the secondary chooses, which identifies the session and keys the hash of the page digests.
  package var session: UInt64
  package var body: Body

  package init(_ session: UInt64, _ body: Body) { (self.session, self.body) = (session, body) }

  package var encoded: [UInt8] {
    var b = [Self.version, 0]
    b.appendInteger(session)
    switch body {
    case .hello(let term, let position):
      b[1] = 1
      b.append(term)
      b.append(position)
    case .digests(let number, let list):
      b[1] = 2
      b.appendInteger(number)
      b.append(list.end)
      b.appendInteger(UInt32(list.spans.count))
      for span in list.spans {
        b.append(span.first)
        b.appendInteger(UInt32(span.digests.count))
        for digest in span.digests { b.appendInteger(digest) }
      }
    case .progress(let batches, let lists, let position):
      b[1] = 3
      b.appendInteger(batches)
      b.appendInteger(lists)
      b.append(position)
    case .batch(let source, let number, let compared, let changes):
      b[1] = 4
      b.appendInteger(source)
      b.appendInteger(number)
      b.appendInteger(compared ?? .max)
      b += changes
    case .reset(let needsComparison):
      b[1] = 5
      b.append(needsComparison ? 1 : 0)
    case .skipRequest(let lsn):
      b[1] = 6
      b.append(lsn ?? .zero)
    }
    return b
  }
  /// Decodes a message, and returns nil if it is malformed or has an unknown version.
  package init?(_ bytes: [UInt8]) {
    let message = bytes.decoded { r throws(DecodeError) -> RegionMessage? in
      let (version, kind, session) = (try r.u8(), try r.u8(), try r.u64())
      guard version == Self.version, let body = try Self.body(kind, &r) else { return nil }
      return RegionMessage(session, body)
    }
    guard let message = message ?? nil else { return nil }
    self = message
  }
  private static func body(_ kind: UInt8, _ r: inout ByteReader) throws(DecodeError) -> Body? {
    switch kind {
    case 1: return .hello(try r.term(), try r.position())
    case 2:
      let number = try r.u32()
      var list = DigestList(end: try r.page())
      for _ in 0..<(try r.count(itemSize: 20)) {
        var span = DigestList.Span(first: try r.page())
        for _ in 0..<(try r.count(itemSize: 8)) { span.digests.append(try r.u64()) }
        guard span.first.object.isShared, span.first.index <= .max / 2, !span.digests.isEmpty else { return nil }
        list.spans.append(span)
      }
      return .digests(number: number, list)
    case 3: return .progress(batches: try r.u64(), lists: try r.u32(), try r.position())
    case 4:
      let (source, number, compared) = (try r.u64(), try r.u64(), try r.u32())
      return .batch(
        source: source, number: number, compared: compared == .max ? nil : compared, changes: try r.array(r.remaining))
    case 5: return .reset(needsComparison: try r.u8() != 0)
    case 6:
      let lsn = try r.lsn()
      return lsn.value <= .max / 4 ? .skipRequest(above: lsn == .zero ? nil : lsn) : nil
    default: return nil
    }
  }
}

extension [UInt8] {
  mutating func append(text: String) {
    appendInteger(UInt32(text.utf8.count))
    append(contentsOf: text.utf8)
  }
  mutating func append(_ page: PageID) {
    appendInteger(page.object.value)
    appendInteger(page.index)
  }
  mutating func append(_ term: Term) {
    appendInteger(term.generation)
    appendInteger(term.nonce)
  }
  /// Appends a position, and encodes nil as a term whose `generation` is 0.
  mutating func append(_ position: GlobalPosition?) {
    append(position?.term ?? Term(generation: 0, nonce: 0))
    appendInteger(position?.lsn ?? 0)
    appendInteger(position?.time ?? 0)
  }
  func decoded<T>(_ body: (inout ByteReader) throws(DecodeError) -> T) -> T? {
    withUnsafeBytes { bytes in
      var reader = ByteReader(bytes, structure: "region")
      return try? body(&reader)
    }
  }
}

extension ByteReader {
  mutating func text() throws(DecodeError) -> String {
    String(decoding: try raw(try count(itemSize: 1)), as: UTF8.self)
  }
  mutating func page() throws(DecodeError) -> PageID { PageID(object: ObjectID(try u64()), index: try u64()) }
  mutating func term() throws(DecodeError) -> Term { Term(generation: try u32(), nonce: try u64()) }
  mutating func position() throws(DecodeError) -> GlobalPosition? {
    let position = GlobalPosition(try term(), lsn: try lsn(), time: try u64())
    return position.term.generation == 0 ? nil : position
  }
}
