import Borealis
import BorealisTCP

/// Everything that a process does for a peer that has authenticated with an application's certificate.
///
/// An `RPCEndpoint` passes an application's messages only to the listeners and servers of this type, and never to its
/// ordinary ones, so whatever this file does not allow is denied. A process without an `ApplicationAccess`, such as a
/// Region, does not accept connections from applications at all.
///
/// A process receives two kinds of messages: *volume messages*, which belong to the storage protocol (`Message`), and
/// RPC messages, which are one-way notices for a listener or calls for a server.
struct ApplicationAccess: Sendable {
  /// The size of the largest volume message that a reader sends, with a margin.
  static let volumeMessageBytesMax = 256

  /// Whether a volume message may be delivered to a peer of this process.
  var allows: @Sendable (MessageHeader, Message, _ receiver: PeerID) -> Bool
  var listeners: [RPCMessage.Topic: RPCEndpoint.Listener] = [:]
  var servers: [RPCMessage.Topic: RPCEndpoint.Server] = [:]

  /// Decodes a volume message, or returns nil if it is too large or malformed, in which case access is denied.
  ///
  /// A `FilteredRead`, the page request of Parallel Query, is checked as the plain page read that it contains.
  static func volumeMessage(_ bytes: [UInt8]) -> (header: MessageHeader, message: Message)? {
    guard FilteredRead.isOne(bytes) else {
      return bytes.count <= volumeMessageBytesMax ? try? Message.decode(bytes) : nil
    }
    guard bytes.count <= volumeMessageBytesMax + FilteredRead.filterBytesMax else { return nil }
    return (try? FilteredRead.decode(bytes)).map { ($0.0, $0.read) }
  }

  /// The access to storage nodes, which serve pages.
  ///
  /// - Parameter promisedEpoch: Returns the current volume epoch of a running node.
  static func storageNodes(promisedEpoch: @escaping @Sendable (NodeID) -> VolumeEpoch?) -> ApplicationAccess {
    ApplicationAccess { header, message, receiver in
      switch message {
      // A read with an epoch above the node's is refused, because the node would adopt that epoch and so fence the
      // writer.
      case .readPage, .readPages: receiver.node.flatMap(promisedEpoch).map { header.volumeEpoch <= $0 } ?? false
      default: false
      }
    }
  }

  /// The access to a host, which streams the writer's log to readers, runs SQL, and reports its status.
  ///
  /// Every `HostRequest` other than one for the status is refused, and passed to `onRefusal` together with its sender.
  static func host(
    _ cluster: Cluster, _ sql: SQLService, onRefusal: @escaping @Sendable (HostRequest, PeerID) async -> Void
  ) -> ApplicationAccess {
    var access = ApplicationAccess { _, message, receiver in
      switch message {
      case .attach, .readPoint, .detached: receiver.isWriter
      default: false
      }
    }
    // Only the list of open SQL sessions is taken from an application's report. The list keeps those sessions from
    // timing out. With the other fields, an application could forge a writer assignment, or make the endpoints route
    // clients to its own instances.
    access.listeners[.hostReport] = { sender, body in
      if let report = HostReport(json: body) { sql.claim(report.sessions, of: sender, isApplication: true) }
    }
    access.servers[.sql] = { caller, body in await sql.answer(body, of: caller, isApplication: true) }
    access.servers[.host] = { caller, body in
      let request = HostRequest(json: body)
      guard case .manage(.status)? = request else {
        if let request { await onRefusal(request, caller) }
        return HostReply.failed(ManagementError(.refused, refusal)).json
      }
      return HostReply.managed(.status(await cluster.status())).json
    }
    return access
  }

  /// The explanation for a request that needs more rights.
  static let refusal =
    "an application's bundle cannot manage the cluster; run the command on a host, or use a bundle from "
    + "`borealis certs --host`"
}

extension RPCMessage {
  /// Whether this message may be sent to an application, which receives only replies and the reports that it needs.
  var mayReachApplications: Bool {
    switch kind {
    case .notice: topic == .machineState || topic == .hostReport
    case .reply, .working, .unknown: true
    case .request, .probe, .cancel, .taken: false
    }
  }
}

extension RPCEndpoint {
  /// The connected applications, under the names in their certificates.
  var applications: [KnownProcess] {
    let remote = transport.remoteProcesses
    return others().compactMap { peer in
      guard let process = remote[peer], let application = process.application else { return nil }
      let report = ProcessReport(release: process.release, highestFormatLevel: application.highestFormatLevel)
      return KnownProcess("application", application.name, peer: peer, report)
    }
  }
}
