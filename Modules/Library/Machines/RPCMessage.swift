import Borealis
import BorealisParsing
import Foundation

/// A message between two RPC endpoints; `Plugins/Transport/Network.md` describes its encoding.
///
/// A *notice* is a one-way message that may be lost. A *call* consists of a request and its reply.
struct RPCMessage: Hashable, Sendable {
  enum Kind: UInt8, Sendable {
    case notice = 1
    case request, reply
    /// The caller polls a call with `probe` or cancels it with `cancel`, and receives `working`, `unknown` or the
    /// reply.
    ///
    /// `working` means that the call is in progress, and `unknown` that the server has no record of it.
    case probe, cancel, working, unknown
    /// The caller acknowledges the reply, so that the server can discard it.
    case taken
  }
  /// The subject of a message, which determines the type of its body.
  enum Topic: UInt8, Sendable {
    /// Notices: a `MachineState`, a `HostReport`, the address at which a host listens, a `ControlReport`.
    case machineState = 1
    case hostReport, hostAddress, controlReport
    /// Calls: a `MachineRequest`, a `HostRequest`, a `SQLCall`.
    case machine, host, sql
    /// Between Regions: the notices `RegionReport` and `RegionMessage`, and the call `RegionRequest`.
    case regionReport, replication, region
  }
  static let version: UInt8 = 1
  private static let headerBytes = 19
  /// The maximum size of a body in bytes, which is the maximum size of a `TCPTransport` message minus 1 MiB for
  /// headers.
  static let bodyMax = 63 << 20

  var kind: Kind
  var topic: Topic
  var sender: PeerID
  /// The caller's number for a call; 0 in notices.
  var number: UInt64
  var body: [UInt8] = []

  /// Whether the message uses the bulk connection, on which rows and pages do not delay heartbeats.
  ///
  /// All messages of one call use the same connection, so they stay in order.
  var isBulk: Bool { topic == .sql || topic == .replication }

  /// Returns another message of the same call, with an empty body.
  func answer(_ kind: Kind, from sender: PeerID) -> RPCMessage {
    RPCMessage(kind: kind, topic: topic, sender: sender, number: number)
  }
  /// Whether the message, and the `SQLCall` or `RegionMessage` in its body, may be sent at a format level.
  func isAllowed(at level: Int) -> Bool {
    guard Format.rpcMessage.allows(Self.version, at: level), Format.rpcKind.allows(kind.rawValue, at: level),
      Format.rpcTopic.allows(topic.rawValue, at: level)
    else { return false }
    return switch (kind, topic) {
    case (.request, .sql) where !body.isEmpty: Format.sqlStep.allows(body[0], at: level)
    case (.notice, .replication) where body.count > 1:
      Format.regionMessage.allows(body[0], at: level) && Format.replicationKind.allows(body[1], at: level)
    default: true
    }
  }
  var encoded: [UInt8] {
    var bytes = [Self.version, kind.rawValue, topic.rawValue]
    bytes.reserveCapacity(Self.headerBytes + body.count)
    bytes.appendInteger(sender.value)
    bytes.appendInteger(number)
    bytes += body
    return bytes
  }
}

extension RPCMessage {
  /// The sender of a message that may otherwise be unreadable.
  ///
  /// This works because every version of the encoding has the sender at byte offset 3.
  static func sender(of bytes: [UInt8]) -> PeerID? {
    bytes.count >= headerBytes ? PeerID(rawValue: number(in: bytes, at: 3)) : nil
  }
  private static func number(in bytes: [UInt8], at offset: Int) -> UInt64 {
    UInt64(littleEndian: bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: UInt64.self) })
  }
  /// Decodes a message, or returns nil if it is malformed or has an unknown version, kind or topic.
  init?(_ bytes: [UInt8]) {
    guard let sender = Self.sender(of: bytes), bytes[0] == Self.version, let kind = Kind(rawValue: bytes[1]),
      let topic = Topic(rawValue: bytes[2])
    else { return nil }
    self.init(
      kind: kind, topic: topic, sender: sender, number: Self.number(in: bytes, at: 11),
      body: Array(bytes[Self.headerBytes...]))
  }
}

extension Encodable {
  /// The JSON encoding with sorted keys, so that equal values have equal bytes.
  var json: [UInt8] { Array(JSONText.encode(self).utf8) }
}

extension Decodable {
  /// Decodes JSON, or returns nil if it is not a valid value of this type.
  init?(json: [UInt8]) {
    guard let value = try? JSONDecoder().decode(Self.self, from: Data(json)) else { return nil }
    self = value
  }
}
