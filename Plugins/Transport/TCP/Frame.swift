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
/// It allocates memory only for bytes that have arrived, regardless of the length in a header.
struct FrameReader: Sendable {
  /// The maximum accepted size of a message body, in bytes.
  var bodyMax = Frame.controlBodyMax
  private var bytes: [UInt8] = []
  private var offset = 0

  mutating func add(_ more: UnsafeRawBufferPointer) {
    if offset == bytes.count {
      bytes.removeAll(keepingCapacity: bytes.capacity <= 1 << 20)
    } else if offset > 0 {
      bytes.removeFirst(offset)
    }
    offset = 0
    bytes += more
  }

  /// Returns the next frame, or nil if it is still incomplete.
  mutating func next() throws(FrameError) -> Frame? {
    guard bytes.count - offset >= Frame.headerBytes else { return nil }
    func number<T: FixedWidthInteger & BitwiseCopyable>(at place: Int, _: T.Type) -> T {
      T(littleEndian: bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset + place, as: T.self) })
    }
    let (count, start) = (Int(number(at: 0, UInt32.self)), offset + Frame.headerBytes)
    guard let kind = UInt8(exactly: number(at: 4, UInt32.self)).flatMap(Frame.Kind.init) else {
      throw FrameError(
        reason: "the peer sent an unknown frame; check the port, and that both ends use the same TLS settings")
    }
    guard count <= (kind == .message ? bodyMax : Frame.controlBodyMax) else {
      throw FrameError(reason: "the peer announced a frame of \(count) bytes, which exceeds the limit")
    }
    guard bytes.count - start >= count else { return nil }
    let body = Array(bytes[start..<start + count])
    let head = bytes.withUnsafeBytes { CRC32C.checksum(UnsafeRawBufferPointer(rebasing: $0[offset..<start - 4])) }
    guard CRC32C.checksum(body, seed: head) == number(at: 16, UInt32.self) else {
      throw FrameError(reason: "a frame failed its checksum")
    }
    defer { offset = start + count }
    return Frame(kind: kind, peer: PeerID(rawValue: number(at: 8, UInt64.self)), body: body)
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
