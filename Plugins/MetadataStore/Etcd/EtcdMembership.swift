#if Etcd
  import BorealisMetadataStore

  /// Lists and replaces the members of an etcd cluster.
  ///
  /// All calls block. A change whose response is lost may have been made, so list the members before you repeat it.
  package struct EtcdMembership: Sendable {
    /// A member, as etcd lists it.
    package struct Member: Decodable, Sendable {
      private enum CodingKeys: String, CodingKey { case identifier = "ID", name, peerURLs }
      fileprivate let identifier: String
      /// Nil until the member has started for the first time.
      package let name: String?
      package let peerURLs: [String]?
    }
    private static let key = "/borealis"
    private let store: EtcdStore

    /// Creates a client for the given endpoints, without connecting.
    package init(endpoints: [String], bundle: String?) throws(MetadataStoreError) {
      store = try EtcdStore(endpoints: endpoints, bundle: bundle)
    }

    /// Returns the members, including every change that was acknowledged before the call.
    package func members() throws(MetadataStoreError) -> [Member] {
      // An etcd member answers the list request from its local state, which may be stale. This probe is a linearizable
      // read, which makes the member catch up, and `store` sends the next call to the same member.
      _ = try store.call(.probe(Self.key), about: Self.key)
      return try post("list", "{}").members ?? []
    }
    /// Replaces the members with the `former` peer URLs, and any started one with `peerURL`, by a new member.
    ///
    /// The call can be repeated after an interruption at any point. `peerURL` must not need escaping in JSON.
    ///
    /// - Returns: The environment variables for the first start of the new member, which must have no data, or nil if
    ///   `limit` other members remain.
    package func replace(_ former: [String], by name: String, at peerURL: String, limit: Int) throws(MetadataStoreError)
      -> [String]?
    {
      var remaining: [Member] = []
      for member in try members() {
        // A member with this URL and no name was added by an earlier attempt and has never started, so it is reused.
        let urls: [String] = member.peerURLs ?? []
        if urls == [peerURL] ? member.name != nil : former.contains(where: { [$0] == urls }) {
          _ = try post("remove", #"{"ID":"\#(UInt64(member.identifier) ?? 0)"}"#)
        } else {
          remaining.append(member)
        }
      }
      if !remaining.contains(where: { $0.peerURLs == [peerURL] }) {
        guard remaining.count < limit else { return nil }
        _ = try post("add", #"{"peerURLs":["\#(peerURL)"]}"#)
      }
      let cluster: [String] = try members().flatMap { member in
        (member.peerURLs ?? []).map { "\($0 == peerURL ? name : member.name ?? "unstarted")=\($0)" }
      }
      return ["ETCD_INITIAL_CLUSTER=\(cluster.joined(separator: ","))", "ETCD_INITIAL_CLUSTER_STATE=existing"]
    }

    private func post(_ action: String, _ body: String) throws(MetadataStoreError) -> EtcdAnswer {
      try store.call(EtcdRequest(path: "/v3/cluster/member/" + action, body: body), about: Self.key)
    }
  }
#endif
