import Borealis
import BorealisSystem

/// Decodes the JSON notices of one topic, and reuses the result while a sender repeats the same bytes.
///
/// Reports are heartbeats, so an idle process sends the same one several times per second.
final class NoticeDecoder<Notice: Decodable & Sendable>: Sendable {
  /// The number of senders at which the cache is emptied, because each restarted process is a new sender.
  private static var sendersMax: Int { 64 }

  private let latest = Guarded<[PeerID: (body: [UInt8], notice: Notice)]>([:])

  /// Returns the notice, or nil if it is unreadable.
  func decode(_ body: [UInt8], from sender: PeerID) -> Notice? {
    if let known = latest.withLock({ $0[sender] }), known.body == body { return known.notice }
    guard let notice = Notice(json: body) else { return nil }
    latest.withLock { latest in
      if latest.count >= Self.sendersMax { latest.removeAll() }
      latest[sender] = (body, notice)
    }
    return notice
  }
}
