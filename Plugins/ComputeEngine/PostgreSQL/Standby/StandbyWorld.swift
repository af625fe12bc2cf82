import BorealisComputeEngine
import BorealisCore

/// Everything that a `StandbyWatch` can ask or do.
///
/// `StandbyConnections` implements it with real servers, and a seeded test with a model. The source can change, and the
/// standby can be killed, between any two calls.
protocol StandbyWorld {
  var now: Instant { get }
  /// What the standby's server has logged since its upstream last changed.
  var log: StandbyLog { get }
  var isShortOfSpace: Bool { get }
  /// Why replay cannot get past a record, or nil if it knows no such record.
  var deadEnd: String? { get }

  func ask(_ host: StandbySource.Host) -> SourceAnswer
  /// Prepares the host that has answered last for streaming, and compares its WAL with the standby's.
  func compare(_ tail: WALTail, with host: StandbySource.Host) throws -> WALComparison

  func askServer() -> StandbyServerAnswer
  /// Returns the last checkpoint that the standby has replayed.
  func lastCheckpoint() throws -> PromotionProof.Checkpoint?
  /// Reads the end of the WAL that the standby has received, which needs no running server.
  func receivedWAL() throws -> WALTail
  /// Ends a stream from any other host, and says whether the standby's server may open a new one.
  func admit(_ host: StandbySource.Host?, mayConnect: Bool)

  func loadMemory() throws -> StandbyMemory
  /// Replaces the memory atomically and durably.
  func store(_ memory: StandbyMemory) throws
}

/// What one host of the source has answered.
enum SourceAnswer {
  struct Server {
    /// Identifies the connection, which ends with any restart of the server.
    let connection: Int
    /// The timeline of a primary, or nil for a replica.
    let timeline: UInt64?
    /// The end of the WAL that it can send.
    let position: UInt64
    /// The value of `synchronous_standby_names`.
    let synchronousNames: String

    var isPrimary: Bool { timeline != nil }
  }
  case server(Server)
  /// A server runs, but does not say what it is, for example because it refuses the login.
  case refusing(String)
  /// The server is starting or shutting down.
  case changing(String)
  case silent(String)
}

/// What the standby's own server has answered.
enum StandbyServerAnswer {
  case replaying(StandbyReplay)
  /// The server is starting, stopping or busy.
  case unavailable
  /// The server refuses the cluster's own login.
  case refusing(String)

  var replay: StandbyReplay? { if case .replaying(let replay) = self { replay } else { nil } }
}

struct StandbyReplay {
  var isStreaming: Bool
  /// Whether replay has run out of WAL.
  var isWaitingForWAL: Bool
  /// The end of the WAL that this run of the server has received and flushed, or 0.
  var received: UInt64
  var replayed: UInt64
  /// The time since the last replayed commit according to its timestamp, or nil if none was replayed.
  var commitAgeMilliseconds: Double?
}

/// The end of the last whole record that a standby has received.
struct WALTail {
  let timeline: UInt64
  let end: UInt64
  /// Identifies the contents of the last segment up to `end`.
  let checksum: UInt32
}

/// How a server's WAL relates to a `WALTail`.
enum WALComparison: Equatable {
  /// The server has the same bytes before the tail's end.
  case same
  case different
  /// The server is beyond the tail's end, but has removed the WAL before it.
  case removed
  /// The server's WAL ends earlier, at this position, on the same timeline.
  case behind(UInt64)
  /// The server is on this timeline, which lacks the tail's end.
  case forked(UInt64)
}
