import Borealis
import BorealisGlobal
import BorealisLeadership
import BorealisSystem
import BorealisTCP

// Exchanges the cluster definition between hosts and between Regions. This module treats the definition as opaque text;
// the caller supplies the function that merges two definitions.

/// Handles the requests in which peers send their cluster definition.
package final class DefinitionReceiver: Sendable {
  private let handler = Callback<@Sendable (String) async -> String>()

  /// Sets the function that merges a peer's definition and returns the result.
  package func use(_ handler: (@Sendable (String) async -> String)?) { self.handler.current = handler }

  func answer(_ text: String) async -> HostReply {
    guard let handler = handler.current else {
      return .failed(ManagementError(.refused, "this process has no cluster definition"))
    }
    return .managed(.done(await handler(text)))
  }
}

extension RPCEndpoint {
  /// Sends a request with a definition to all `peers` at once, and returns the definitions of those that reply.
  fileprivate func exchange(
    _ request: some Encodable & Sendable, _ topic: RPCMessage.Topic, with peers: [PeerID]
  ) async -> [String] {
    let calls = peers.map { peer in Task { await call(peer, topic, request, timeoutMilliseconds: 2000) as HostReply? } }
    var texts: [String] = []
    for call in calls {
      if case .managed(.done(let text))? = await call.value { texts.append(text) }
    }
    return texts
  }
}

extension ClusterHost {
  /// Sends a definition to the other hosts that can run the writer, and returns theirs.
  package func exchange(definition text: String) async -> [String] {
    let peers = watch.hosts.filter {
      $0.report.state.name != name && $0.report.state.isCandidate && link.rpc.transport.isListening($0.peer)
    }
    return await link.rpc.exchange(HostRequest.definition(text), .host, with: peers.map(\.peer))
  }
}

extension ClusterHost.FailoverOptions {
  /// Replaces the definition in the cluster store with the result of `merge`, which receives the stored one; blocks.
  package func updateDefinition(of cluster: String, _ merge: (String?) throws -> String) throws {
    try ClusterKeys(store, cluster: cluster).updateDefinition(merge)
  }
  /// Returns the definition in the cluster store, or nil if there is none; blocks.
  package func definition(of cluster: String) throws -> String? {
    try ClusterKeys(store, cluster: cluster).definition()
  }
  /// Returns the store of the volume's metadata that all hosts use.
  package func volumeMetadata(of cluster: String) -> any MetadataStore { ClusterKeys(store, cluster: cluster).metadata }
}

extension RegionHost {
  /// Sends a definition to the other Regions of the global database, and returns theirs.
  package func exchange(definition text: String) async -> [String] {
    guard let record = replicator.view.state?.record else { return [] }
    let peers = record.members.filter { $0.name != name }.compactMap { watch.member($0.name, of: record) }
    return await rpc.exchange(RegionRequest.definition(text), .region, with: peers.map(\.peer))
  }

  /// Asks the first Region in `options.following` for its definition and its name, and returns nil if that fails.
  ///
  /// That option lists Regions of the global database that this process is about to join as a secondary.
  package static func definition(of cluster: String, followedBy options: Options) async -> (String, region: String)? {
    guard let address = options.following.first.flatMap({ try? TCPAddress($0) }),
      let rpc = await onThread({ try? RPCEndpoint(cluster: cluster, options.security, listening: nil) })
    else { return nil }
    defer { rpc.close() }
    let watch = RegionWatch(rpc)
    rpc.transport.dial(address)
    for _ in 0..<500 where watch.present.isEmpty { try? await Task.sleep(for: .milliseconds(20)) }
    guard let other = watch.present.first else { return nil }
    return await rpc.exchange(RegionRequest.definition(""), .region, with: [other.peer]).first.map {
      ($0, other.report.name)
    }
  }
}
