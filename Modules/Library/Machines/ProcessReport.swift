import Borealis
import BorealisTCP

/// The part of every report that describes the sending process.
///
/// The reports of release 0.2.0 lack this part, so a process that omits it is assumed to run that release.
struct ProcessReport: Hashable, Sendable, Codable {
  /// The messages of one connected peer that the process could not read.
  struct Dropped: Hashable, Sendable, Codable {
    var peer: UInt64
    /// The release that the peer named in the handshake.
    var release: String = ""
    var count: UInt64 = 0
  }
  var release: String?
  var highestFormatLevel: Int?
  var dropped: [Dropped] = []
  /// The time at which the process's certificate bundle expires, in seconds since 1970.
  var bundleExpiry: Int64?
}

/// A process whose report has been received, with the information that `borealis status` shows about it.
struct KnownProcess {
  let peer: PeerID
  let status: ProcessStatus
  private let dropped: [ProcessReport.Dropped]
  private let bundleExpiry: Int64?

  init(_ kind: String, _ name: String, peer: PeerID, _ report: ProcessReport?) {
    (self.peer, dropped, bundleExpiry) = (peer, report?.dropped ?? [], report?.bundleExpiry)
    status = ProcessStatus(
      kind: kind, name: name, release: report?.release ?? FormatLevel.firstRelease,
      highestFormatLevel: report?.highestFormatLevel ?? FormatLevel.first,
      droppedMessages: dropped.reduce(0) { $0 &+ $1.count })
  }
  private var title: String { status.title }

  /// One sentence for each peer whose messages this process drops, and one if its bundle expires soon.
  ///
  /// `all` supplies the names of the peers.
  func problems(among all: [KnownProcess]) -> [String] {
    let unreadable = dropped.map { one in
      let sender = all.first { $0.peer.value == one.peer }?.title ?? "another process"
      return "\(title) (release \(status.release)) dropped \(one.count) unreadable message\(one.count == 1 ? "" : "s") "
        + "from \(sender) (release \(one.release)); install the same release on both"
    }
    guard let warning = bundleExpiry.flatMap(Certificate.warning) else { return unreadable }
    return unreadable + ["the certificate bundle of \(title) \(warning); renew it with `borealis certs`"]
  }
}
