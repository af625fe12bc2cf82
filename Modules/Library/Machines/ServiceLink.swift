import Borealis
import BorealisSystem
import BorealisTCP

/// A process's mutual TLS connections to the processes of an API service on several machines.
///
/// Both the service's own processes and the command line use it.
///
/// The handshake uses the service's name in place of a cluster name, so the processes of clusters refuse these
/// connections.
package final class ServiceLink: Sendable {
  /// Why a call has no reply.
  package enum Failure: Error {
    /// The request was not carried out, because the other process has not received it or could not decode it.
    case notSent
    /// The request may have been carried out.
    case outcomeUnknown
  }
  /// The RPC topic of all calls.
  ///
  /// The calls have nothing to do with replication. They use this topic because `RPCEndpoint` sends the topic's
  /// messages on a separate connection, so that large calls do not delay the reports, which serve as heartbeats.
  private static let calls = RPCMessage.Topic.replication

  private let endpoint: RPCEndpoint

  /// Creates a link that listens on `listening`, or only dials if that is nil; blocks.
  ///
  /// With an empty name, the link connects to any service whose certificates the bundle trusts.
  package init(service: String, bundle: String, listening: String?) throws(MachinesError) {
    let name: String = service.isEmpty ? "" : "service \(service)"
    endpoint = try RPCEndpoint(cluster: name, .mutualTLS(bundle: bundle), listening: listening)
  }

  package func close() { endpoint.close() }
  /// Keeps a connection to an address from now on.
  package func dial(_ address: String) {
    // Parsing does not fail, because each address was validated before its machine joined the service.
    if let parsed = try? TCPAddress(address) { endpoint.transport.dial(parsed) }
  }
  package func peer(at address: String) -> PeerID? {
    (try? TCPAddress(address)).flatMap { endpoint.others(at: $0).first }
  }
  package func isConnected(_ peer: PeerID) -> Bool { endpoint.transport.isListening(peer) }

  /// Sends a report to all connected processes; it may be lost.
  package func announce(_ report: some Encodable) { endpoint.broadcast(.machineState, report) }
  /// Calls `listener` with each report; it must not block.
  package func onReport<Report: Decodable & Sendable>(_ listener: @escaping @Sendable (PeerID, Report) -> Void) {
    endpoint.listen(to: .machineState, listener)
  }

  package func serve<Request: Decodable & Sendable, Reply: Encodable & Sendable>(
    _ server: @escaping @Sendable (PeerID, Request, _ attachment: ArraySlice<UInt8>) async -> Reply
  ) {
    endpoint.serve(Self.calls) { caller, body in
      let json: ArraySlice<UInt8> = body.prefix { $0 != 0 }
      guard let request = Request(json: Array(json)) else { return [] }
      return await server(caller, request, body.dropFirst(json.count + 1)).json
    }
  }
  /// Calls another process, and waits for as long as that process responds and `isWanted` returns true.
  ///
  /// An attachment follows the request's JSON after a zero byte, which saves escaping it. Release 0.4.0 takes none.
  package func call<Reply: Decodable>(
    _ peer: PeerID, _ request: some Encodable, attachment: [UInt8] = [],
    while isWanted: @escaping @Sendable () -> Bool = { true }
  ) async throws(Failure) -> Reply {
    let body: [UInt8] = attachment.isEmpty ? request.json : request.json + [0] + attachment
    let bytes: [UInt8]
    do { bytes = try await endpoint.call(peer, Self.calls, bytes: body, while: isWanted) } catch {
      throw error == .notSent ? .notSent : .outcomeUnknown
    }
    // `serve` sends an empty reply if it cannot decode the request.
    guard let reply = Reply(json: bytes) else { throw bytes.isEmpty ? .notSent : .outcomeUnknown }
    return reply
  }
}
