#if Etcd
  import BorealisMetadataStore
  import Foundation

  /// The responses from one configured etcd address (an *endpoint*) during a health probe.
  private struct EndpointProbe {
    struct Status: Decodable {
      struct Header: Decodable {
        enum CodingKeys: String, CodingKey {
          case cluster = "cluster_id"
          case member = "member_id"
        }
        let cluster: String
        let member: String
      }
      let header: Header
      let version: String
      let leader: String?
      let errors: [String]?
    }
    struct Listing: Decodable {
      struct Member: Decodable {
        enum CodingKeys: String, CodingKey {
          case id = "ID"
          case clientURLs, peerURLs, isLearner
        }
        let id: String
        /// The client URLs, which etcd omits for a member that was added and has never started.
        let clientURLs: [String]?
        let peerURLs: [String]?
        let isLearner: Bool?
      }
      let members: [Member]
    }
    enum Step { case status, listing, read, done }

    var step = Step.status
    var status: Status?
    var listing: Listing?
    var problem: String? = "it did not respond within 2 s"

    var request: EtcdRequest? {
      switch step {
      case .status: EtcdRequest(path: "/v3/maintenance/status", body: "{}")
      case .listing: EtcdRequest(path: "/v3/cluster/member/list", body: "{}")
      case .read: .probe("/borealis/")
      case .done: nil
      }
    }
    mutating func receive(_ body: Data, failure: String?) {
      switch step {
      case .status:
        status = try? JSONDecoder().decode(Status.self, from: body)
        let withoutMajority = "it responds, but did not serve a read within 2 s, so it may not reach a majority"
        (step, problem) = status == nil ? (.done, failure ?? "its response is not valid") : (.listing, withoutMajority)
      case .listing: (step, listing) = (.read, try? JSONDecoder().decode(Listing.self, from: body))
      case .read, .done: (step, problem) = (.done, failure)
      }
    }
  }

  extension EtcdStore: ReplicatedClusterStore {
    /// Asks each endpoint for its status and for the list of members, and then reads a key through it.
    ///
    /// The result also has the members that etcd lists and that are not among the endpoints, which are not contacted.
    package func probeMembers() -> [StoreMemberHealth] {
      let access = access
      guard let connections = EtcdConnections(access) else { return [] }
      defer { connections.abandon() }
      connections.usesFullTimeout = true
      var probes = access.addresses.map { _ in EndpointProbe() }
      for index in probes.indices {
        if let request = probes[index].request { connections.send(request, to: index) }
      }
      let end = ContinuousClock.now + .seconds(2)
      while probes.contains(where: { $0.step != .done }), let (index, result) = connections.nextOutcome(before: end) {
        var failure: String?
        if case .failure(let error) = result { failure = error.reason }
        probes[index].receive(connections.lastBody, failure: failure)
        if let request = probes[index].request { connections.send(request, to: index) }
      }
      return Self.members(probes, at: access.addresses)
    }

    private static func members(_ probes: [EndpointProbe], at addresses: [String]) -> [StoreMemberHealth] {
      // A member that was started on an empty directory can have formed a healthy cluster of its own. The cluster ID
      // that most endpoints report is therefore taken as the right one.
      let clusters = probes.compactMap { $0.status?.header.cluster }
      let cluster = clusters.max { one, other in clusters.count { $0 == one } < clusters.count { $0 == other } }
      let insiders = probes.filter { $0.status?.header.cluster == cluster }
      let listed = (insiders.first { $0.problem == nil } ?? insiders.first)?.listing?.members
      var unmatched = listed ?? []
      let probed = zip(addresses, probes).map { address, probe in
        var member = StoreMemberHealth(address: withoutScheme(address))
        let isForeign = probe.status.map { $0.header.cluster != cluster } ?? false
        let id = isForeign ? nil : probe.status?.header.member
        member.problem = isForeign ? "it belongs to another etcd cluster than the other members" : probe.problem
        (member.isHealthy, member.version) = (member.problem == nil, probe.status?.version)
        member.isLeader = id != nil && probe.status?.leader == id
        // An alarm is reported as "memberID:123 alarm:NOSPACE".
        let words = (probe.status?.errors ?? []).flatMap { $0.split(separator: " ") }
        member.alarms = Set(words.filter { $0.hasPrefix("alarm:") }.map { String($0.dropFirst(6)) }).sorted()
        let index = unmatched.firstIndex { id == nil ? $0.clientURLs?.contains(address) == true : $0.id == id }
        if let index {
          member.isVoter = unmatched.remove(at: index).isLearner != true
        } else {
          member.isVoter = listed == nil
        }
        return member
      }
      return probed
        + unmatched.map { other in
          var member = StoreMemberHealth(address: withoutScheme(other.clientURLs?.first ?? other.peerURLs?.first ?? ""))
          member.isVoter = other.isLearner != true
          if other.clientURLs == nil {
            (member.isHealthy, member.problem) = (false, "it was added to etcd, and has never started")
          } else {
            member.problem = "it was not probed, because it is not among the configured endpoints"
          }
          return member
        }
    }
    private static func withoutScheme(_ url: String) -> String { url.components(separatedBy: "://").last ?? url }
  }
#endif
