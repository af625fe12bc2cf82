#if Etcd
  import BorealisMetadataStore

  /// Lists, adds and removes the members of an etcd cluster.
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
    /// Adds a member that has not started yet; `peerURL` must not need escaping in JSON.
    package func add(peerURL: String) throws(MetadataStoreError) {
      _ = try post("add", #"{"peerURLs":["\#(peerURL)"]}"#)
    }
    /// Removes a member permanently.
    package func remove(_ member: Member) throws(MetadataStoreError) {
      _ = try post("remove", #"{"ID":"\#(UInt64(member.identifier) ?? 0)"}"#)
    }

    private func post(_ action: String, _ body: String) throws(MetadataStoreError) -> EtcdAnswer {
      try store.call(EtcdRequest(path: "/v3/cluster/member/" + action, body: body), about: Self.key)
    }
  }
#endif
