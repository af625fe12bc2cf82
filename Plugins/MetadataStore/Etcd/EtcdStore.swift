#if Etcd
  import BorealisHTTPClient
  public import BorealisMetadataStore
  import BorealisSystem
  import Foundation
  import Synchronization

  /// A store for the state that a cluster's hosts share, which uses the JSON gateway of etcd version 3.
  ///
  /// A call first goes to the member that responded last, with *short timeouts* of 0.3 s to connect and 0.7 s to
  /// respond. If that fails, the store probes all members concurrently with a read, and repeats the call on the first
  /// that responds. If that is the member that just failed, the short timeouts no longer apply. After 4 s the call
  /// fails with `.unavailable`; the next call then begins by probing all members, and does not use the short timeouts.
  /// Calls block and are thread-safe.
  public final class EtcdStore: ClusterStore {
    private static let callLimit = Duration.seconds(4)
    /// The delay before a failed member is retried, so that a member that fails immediately is not flooded.
    private static let retryDelay = Duration.milliseconds(50)
    private static let idleMax = 8

    private let bundle: String?
    /// The members and the credentials, and the `Files.Version` that shows whether the bundle has changed since it was
    /// read.
    private let loaded: Guarded<(access: EtcdAccess, version: Files.Version?)>
    private let lastMember = Atomic(0)
    /// The index of the endpoint that the next call tries first.
    package var preferredMember: Int { lastMember.load(ordering: .relaxed) }
    /// Whether the last call timed out, in which case the next call does not use the short timeouts.
    ///
    /// An overloaded member may need longer than the short timeouts to accept a connection. Abandoning and repeating
    /// every handshake would add to its load, so that it would never recover.
    private let hasFailed = Atomic(false)
    private let idle = Mutex<[EtcdConnections]>([])

    /// Creates a store without connecting.
    ///
    /// - Parameters:
    ///   - endpoints: The members, each as `http://host:port`, `https://host:port` or `host:port`. The last form uses
    ///     HTTPS if there is a bundle, and HTTP otherwise.
    ///   - bundle: The path of a PEM file with the client key, the client certificate and the CA certificate, in that
    ///     order. The file is read again whenever it changes. Only its CAs are trusted, and each member's certificate
    ///     must include the name in its endpoint.
    /// - Throws: `.unavailable` if `endpoints` is empty, or if an endpoint or the bundle is malformed.
    public init(endpoints: [String], bundle: String? = nil) throws(MetadataStoreError) {
      let version = bundle.flatMap(Files.version)
      (self.bundle, loaded) = (bundle, Guarded((try EtcdAccess(endpoints: endpoints, bundle: bundle), version)))
      _ = HTTPClient.isReady
    }

    /// The current endpoints and credentials; if the bundle becomes unreadable, the previous credentials stay in use.
    var access: EtcdAccess {
      let version = bundle.flatMap(Files.version)
      return loaded.withLock { loaded in
        if version != loaded.version, let new = try? EtcdAccess(endpoints: loaded.access.addresses, bundle: bundle) {
          loaded = (new, version)
        }
        return loaded.access
      }
    }
    /// Replaces the list of members for later calls; a list with an invalid endpoint is ignored.
    package func use(endpoints: [String]) {
      loaded.withLock { _ = try? $0.access.use(endpoints: endpoints) }
    }

    /// Returns the value of a key, or nil if the key does not exist.
    ///
    /// - Throws: `.unavailable` if etcd cannot serve the request, or `.corrupt` if the value is not valid UTF-8.
    public func value(of key: String) throws(MetadataStoreError) -> String? {
      guard let entry = try call(.read(key), about: key).kvs?.first else { return nil }
      // Invalid UTF-8 is an error. If it were decoded with replacement characters, the string would never equal the
      // stored value, and a caller that passes it to `replace` would retry forever.
      guard let text = String(validating: entry.value ?? Data(), as: UTF8.self) else {
        throw MetadataStoreError(.corrupt, "the value of the etcd key \(key) is not valid UTF-8")
      }
      return text
    }

    /// Atomically sets a key to `new` if its value is `old`, and returns whether it did.
    ///
    /// If a response is lost, the store repeats the request, and the comparison then fails if the first attempt had
    /// succeeded. The result can therefore be false although this call has set the key. The store does not infer
    /// success from the key already having the value `new`, because another caller may have written the same value.
    public func replace(_ key: String, expecting old: String?, with new: String) throws(MetadataStoreError) -> Bool {
      try call(.swap(key, from: old, to: new), about: key).succeeded ?? false
    }

    /// Deletes all keys that begin with `folder` and a slash.
    package func delete(folder: String) throws(MetadataStoreError) {
      _ = try call(.delete(folder: folder), about: folder)
    }

    func call(_ request: EtcdRequest, about key: String) throws(MetadataStoreError) -> EtcdAnswer {
      let access = access
      let reusable = idle.withLock { $0.popLast() }
      guard let connections = reusable?.access == access ? reusable : EtcdConnections(access) else {
        throw MetadataStoreError(.unavailable, "could not initialize libcurl for etcd")
      }
      defer {
        connections.abandon()
        idle.withLock { if $0.count < Self.idleMax { $0.append(connections) } }
      }
      connections.usesFullTimeout = hasFailed.load(ordering: .relaxed)
      let end = ContinuousClock.now + Self.callLimit
      var reasons = access.addresses.map { _ in "no response" }
      var next: Int? = preferredMember % reasons.count
      if connections.usesFullTimeout, let failed = next {
        next = firstToServe(.probe(key), on: connections, after: failed, before: end, &reasons)
      }
      while let member = next {
        connections.send(request, to: member)
        switch connections.nextOutcome(before: end)?.result {
        case .success(let answer):
          lastMember.store(member, ordering: .relaxed)
          hasFailed.store(false, ordering: .relaxed)
          return answer
        case .failure(let failure) where failure.isFinal:
          throw MetadataStoreError(
            .unavailable, "etcd at \(access.addresses[member]) rejected the request: \(failure.reason)")
        case .failure(let failure):
          reasons[member] = failure.reason
          next = firstToServe(.probe(key), on: connections, after: member, before: end, &reasons)
          // If the same member answers first, it is reachable but slow, and would exceed the short timeouts again.
          if next == member { connections.usesFullTimeout = true }
        case nil: next = nil
        }
      }
      hasFailed.store(true, ordering: .relaxed)
      let tried = zip(access.addresses, reasons).map { "\($0): \($1)" }.joined(separator: "; ")
      throw MetadataStoreError(
        .unavailable, "no etcd member completed the request within \(Self.callLimit.components.seconds) s (\(tried))",
        advice: "check that a majority of the etcd members are running and reachable from this machine")
    }

    /// Probes all members concurrently and repeatedly, and returns the first to respond, or nil at the deadline `end`.
    ///
    /// During an election, a healthy member is as unresponsive as a failed one. Sequential probes would waste whole
    /// timeouts on the failed member after the election has ended.
    private func firstToServe(
      _ probe: EtcdRequest, on connections: EtcdConnections, after failed: Int, before end: ContinuousClock.Instant,
      _ reasons: inout [String]
    ) -> Int? {
      defer { connections.abandon() }
      // This holds the time of each member's next probe. A member with a probe in progress has no entry.
      var due = Dictionary(uniqueKeysWithValues: reasons.indices.map { ($0, ContinuousClock.now) })
      due[failed] = .now + Self.retryDelay
      while ContinuousClock.now < end {
        for (member, time) in due where time <= .now {
          connections.send(probe, to: member)
          due[member] = nil
        }
        guard let (member, result) = connections.nextOutcome(before: min(due.values.min() ?? end, end)) else {
          continue
        }
        guard case .failure(let failure) = result, !failure.isFinal else { return member }
        reasons[member] = failure.reason
        due[member] = .now + Self.retryDelay
      }
      return nil
    }
  }
#else
  /// A placeholder for the type that the package trait `Etcd` enables.
  @available(*, unavailable, message: "add traits: [\"Etcd\"] to the .package line of borealis")
  public enum EtcdStore {}
#endif
