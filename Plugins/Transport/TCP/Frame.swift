import BorealisCore
import BorealisWire

/// The unit of transmission on a connection, whose format is specified in `Plugins/Transport/Network.md`.
struct Frame: Hashable, Sendable {
  enum Kind: UInt8, CaseIterable, Sendable {
    /// The first frame of each end: a `Hello`.
    case hello = 1
    /// A message for `peer`.
    case message
    /// The sending process has registered or unregistered `peer`.
    case register, unregister
    /// A heartbeat.
    ///
    /// After the greeting, each end sends a `register` frame for each of its peers. The first heartbeat marks the end
    /// of that list.
    case ping
    /// The last frame, with a human-readable reason why the sender closes the connection.
    case refuse
    /// The next message is also for `peer`, so that a message for several nodes of one process is sent only once.
    case recipient
  }
  static let headerBytes = 20
  /// The most frames of the kind `recipient` before one message.
  static let recipientsMax = 63
  /// The maximum body sizes in bytes of a `message` frame and of all other frames.
  ///
  /// Until the `hello` frame has arrived, the lower limit also applies to messages.
  static let (bodyMax, controlBodyMax) = (64 << 20, 1024)

  var kind: Kind
  var peer = PeerID(rawValue: 0)
  var body: [UInt8] = []

  func encode(into bytes: inout [UInt8]) {
    encodeHeader(into: &bytes)
    bytes += body
  }
  func encodeHeader(into bytes: inout [UInt8]) {
    let start = bytes.count
    bytes.appendInteger(UInt32(body.count))
    bytes.appendInteger(UInt32(kind.rawValue))
    bytes.appendInteger(peer.value)
    let head = bytes.withUnsafeBytes { CRC32C.checksum(UnsafeRawBufferPointer(rebasing: $0[start...])) }
    bytes.appendInteger(CRC32C.checksum(body, seed: head))
  }
}

/// The messages that are sent together on one connection.
struct FrameBatch {
  private(set) var frames: [Frame] = []
  /// The number of `recipient` frames that precede the last message.
  private var recipients = 0

  /// Appends a message.
  ///
  /// With `mayShare`, consecutive messages with the same bytes are sent once, with a `recipient` frame for each further
  /// peer. Set it only if the cluster's format level allows `recipient` frames.
  mutating func add(_ bytes: [UInt8], for peer: PeerID, mayShare: Bool) {
    // Comparing the bodies is cheap when one array is sent to several peers, because arrays that share storage compare
    // in O(1).
    if mayShare, recipients < Frame.recipientsMax, let last = frames.last, last.body == bytes {
      frames[frames.count - 1] = Frame(kind: .recipient, peer: last.peer)
      recipients += 1
    } else {
      recipients = 0
    }
    frames.append(Frame(kind: .message, peer: peer, body: bytes))
  }
}

/// A protocol violation or a refusal, which ends the connection.
struct FrameError: Error, Hashable {
  let reason: String
  /// Whether the other end reported the error, so that no `refuse` frame needs to be sent.
  var isFromPeer = false
}

/// Splits a byte stream into frames and verifies their checksums.
///
/// Each byte of a body is copied once, into the array that its receiver gets. Regardless of the length in a header, the
/// reader reserves no more than `bodyMax` and `reservedBytesMax` for bytes that have not arrived.
struct FrameReader: Sendable {
  /// A frame whose header has arrived, but has not been validated.
  private struct Entry: Sendable {
    let count: Int
    let kind: UInt32
    let peer: PeerID
    let expectedChecksum: UInt32
    /// The checksum of the bytes that have arrived.
    var checksum: UInt32
    var body: [UInt8] = []

    init(header: UnsafeRawBufferPointer) {
      func number<T: FixedWidthInteger & BitwiseCopyable>(at place: Int, _: T.Type) -> T {
        T(littleEndian: header.loadUnaligned(fromByteOffset: place, as: T.self))
      }
      (count, kind) = (Int(number(at: 0, UInt32.self)), number(at: 4, UInt32.self))
      (peer, expectedChecksum) = (PeerID(rawValue: number(at: 8, UInt64.self)), number(at: 16, UInt32.self))
      checksum = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: header[..<16]))
    }
    var missingBytes: Int { count - body.count }
    mutating func append(_ bytes: UnsafeRawBufferPointer, reservingAtMost limit: Int) {
      if body.isEmpty { body.reserveCapacity(min(count, limit)) }
      body += bytes
      checksum = CRC32C.checksum(bytes, seed: checksum)
    }
  }
  private static let reservedBytesMax = 4 << 20

  /// The maximum accepted size of a message body, in bytes.
  var bodyMax = Frame.controlBodyMax
  /// The start of a header whose end has not arrived.
  private var header: [UInt8] = []
  /// The frames in the order of their arrival; only the last one can be incomplete.
  private var entries: [Entry] = []
  /// The number of entries that `next` has returned.
  private var returned = 0

  /// Consumes bytes; call `next` afterward until it returns nil.
  ///
  /// Only `next` validates the headers, because a greeting among these bytes raises `bodyMax` for the frames after it.
  mutating func add(_ more: UnsafeRawBufferPointer) {
    var rest = more[...]
    while !rest.isEmpty {
      let missing = entries.last?.missingBytes ?? 0
      let part = UnsafeRawBufferPointer(rebasing: rest.prefix(missing > 0 ? missing : Frame.headerBytes - header.count))
      rest = rest.dropFirst(part.count)
      if missing > 0 {
        entries[entries.count - 1].append(part, reservingAtMost: min(bodyMax, Self.reservedBytesMax))
      } else if part.count == Frame.headerBytes {
        entries.append(Entry(header: part))
      } else {
        header += part
        guard header.count == Frame.headerBytes else { return }
        entries.append(header.withUnsafeBytes(Entry.init))
        header.removeAll(keepingCapacity: true)
      }
    }
  }

  /// Returns the next frame, or nil if it is still incomplete.
  mutating func next() throws(FrameError) -> Frame? {
    guard returned < entries.count, let frame = try validate(entries[returned]) else {
      entries.removeFirst(returned)
      returned = 0
      return nil
    }
    returned += 1
    return frame
  }
  private func validate(_ entry: Entry) throws(FrameError) -> Frame? {
    guard let kind = UInt8(exactly: entry.kind).flatMap(Frame.Kind.init) else {
      throw FrameError(
        reason: "the peer sent an unknown frame; check the port, and that both ends use the same TLS settings")
    }
    guard entry.count <= (kind == .message ? bodyMax : Frame.controlBodyMax) else {
      throw FrameError(reason: "the peer announced a frame of \(entry.count) bytes, which exceeds the limit")
    }
    guard entry.missingBytes == 0 else { return nil }
    guard entry.checksum == entry.expectedChecksum else { throw FrameError(reason: "a frame failed its checksum") }
    return Frame(kind: kind, peer: entry.peer, body: entry.body)
  }
}

/// One of the two connections between two processes.
///
/// Separate connections keep acknowledgements from queuing behind page data.
enum Lane: UInt8, CaseIterable, Sendable {
  case express, bulk

  /// Selects the bulk lane for pages, page requests and data that storage nodes copy from each other.
  ///
  /// Page requests use the bulk lane although they are small. The thread that receives log records on the express lane
  /// may also flush them to disk (see `Exchange.deliver`), and requests on that lane would have to wait meanwhile.
  init(of message: [UInt8]) {
    switch EnvelopeKind(of: message) {
    case .readPage, .pageImage, .readPages, .pageRun, .records, .baseline, .comparedBaseline: self = .bulk
    case .append, nil: self = .express
    }
  }
}

/// The kinds of storage protocol messages that the transport handles specially, with the values of `Message.kind`.
///
/// Such a message is encoded as an *envelope*, which starts with "BRL1", a version byte and a kind byte.
enum EnvelopeKind: UInt8 {
  case append = 1
  case readPage = 5
  case pageImage = 6
  case records = 22
  case baseline = 24
  case readPages = 33
  case pageRun = 34
  case comparedBaseline = 36

  /// Reads the kind of an envelope, or returns nil for any other kind or if the bytes are not an envelope.
  init?(of message: [UInt8]) {
    guard message.count > 5, message[0] == UInt8(ascii: "B") else { return nil }
    self.init(rawValue: message[5])
  }
}

extension [UInt8] {
  /// Whether these bytes are an envelope whose version or kind is unknown or needs a format level above `level`.
  func isEnvelope(above level: Int) -> Bool {
    guard count > 5, self[0] == UInt8(ascii: "B") else { return false }
    if Format.envelope.allows(self[4], at: level), Format.messageKind.allows(self[5], at: level) { return false }
    return starts(with: "BRL1".utf8)
  }
}

/// The greeting, which each end sends first.
struct Hello: Hashable, Sendable {
  /// The format levels that the sender accepts, from its active level to the highest one that it supports.
  var versions: ClosedRange<UInt16>
  var lane: Lane
  var cluster: String
  /// The sender's release.
  ///
  /// Release 0.2.0 does not send this field, and ignores it in the greetings that it receives.
  var release: String?

  var frame: Frame {
    var body: [UInt8] = []
    body.appendInteger(versions.lowerBound)
    body.appendInteger(versions.upperBound)
    let name = cluster.utf8.prefix(255)
    body += [lane.rawValue, UInt8(name.count)] + name
    if let release = release?.utf8.prefix(255) { body += [UInt8(release.count)] + release }
    return Frame(kind: .hello, body: body)
  }
}

extension Hello {
  /// Reads a greeting; later releases may append further fields.
  init(_ frame: Frame) throws(FrameError) {
    let body = frame.body
    guard frame.kind == .hello, body.count >= 6, body.count >= 6 + Int(body[5]), let lane = Lane(rawValue: body[4])
    else {
      throw FrameError(reason: "the peer did not start with a valid greeting")
    }
    let (lowest, highest) = (UInt16(body[0]) | UInt16(body[1]) << 8, UInt16(body[2]) | UInt16(body[3]) << 8)
    guard lowest <= highest else {
      throw FrameError(reason: "the peer's greeting has an invalid range of format levels")
    }
    self.init(
      versions: lowest...highest, lane: lane, cluster: String(decoding: body[6...].prefix(Int(body[5])), as: UTF8.self))
    let rest = body[(6 + Int(body[5]))...]
    if let count = rest.first.map(Int.init), rest.count > count {
      release = Connection.printable(Array(rest.dropFirst().prefix(count)))
    }
  }
}
