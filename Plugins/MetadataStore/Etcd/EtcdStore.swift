#if Etcd
  public import BorealisMetadataStore
  import Foundation
  import Synchronization

  /// What the hosts of a cluster agree on, in etcd, which is reached through the JSON gateway of its version 3.
  ///
  /// A call goes to the member that has answered last, which has 0.3 s to connect and 0.7 s to answer. Where it fails,
  /// the store asks all members at once for a read, and repeats the call at the first that serves one; the same member
  /// then has all the time that is left. After 4 s the call is `.unavailable`, and the next one asks all members at
  /// once, with its whole time for each. Calls block, and any number of threads may make them.
  public final class EtcdStore: ClusterStore {
    private static let callLimit = Duration.seconds(4)
    /// How long a member that has failed is left alone, so that one which refuses at once is not flooded.
    private static let rest = Duration.milliseconds(50)
    private static let idleMax = 8

    private let access: EtcdAccess
    private let lastMember = Atomic(0)
    /// Whether the last call has failed: members that are busy never recover from handshakes that are all given up.
    private let hasFailed = Atomic(false)
    private let idle = Mutex<[EtcdConnections]>([])

    /// Makes a store and connects to nothing.
    ///
    /// - Parameters:
    ///   - endpoints: the members, each as `http://host:port`, `https://host:port` or `host:port`, which means https
    ///     where there is a bundle and http otherwise.
    ///   - bundle: the path of a PEM file with the client's key, its certificate and the authority's certificate, in
    ///     that order. It is read once, here. No other authority is trusted then, and a member's certificate has to
    ///     name the host of its endpoint.
    /// - Throws: `.unavailable` where there is no endpoint, or an endpoint or the bundle is malformed.
    public init(endpoints: [String], bundle: String? = nil) throws(MetadataStoreError) {
      access = try EtcdAccess(endpoints: endpoints, bundle: bundle)
      _ = EtcdConnections.isReady
    }

    /// The text under a key; nil where there is none.
    ///
    /// - Throws: `.unavailable`; `.corrupt` where somebody else has put bytes there that are no UTF-8.
    public func value(of key: String) throws(MetadataStoreError) -> String? {
      guard let entry = try call(.read(key), about: key).kvs?.first else { return nil }
      // A mended text would never compare equal, and a caller would try to swap it for ever.
      guard let text = String(validating: entry.value ?? Data(), as: UTF8.self) else {
        throw MetadataStoreError(.corrupt, "the value of the key \(key) in etcd is no text")
      }
      return text
    }

    /// Puts a text under a key, if that has `old`; whether it had.
    ///
    /// Where an answer is lost, the swap is repeated, and says false if the lost one has happened. The store does not
    /// take the new text for proof of its own success, because another caller may have written the same.
    public func replace(_ key: String, expecting old: String?, with new: String) throws(MetadataStoreError) -> Bool {
      try call(.swap(key, from: old, to: new), about: key).succeeded ?? false
    }

    private func call(_ request: EtcdRequest, about key: String) throws(MetadataStoreError) -> EtcdAnswer {
      guard let connections = idle.withLock({ $0.popLast() }) ?? EtcdConnections(access) else {
        throw MetadataStoreError(.unavailable, "the system's libcurl cannot be set up for etcd")
      }
      defer {
        connections.abandon()
        idle.withLock { if $0.count < Self.idleMax { $0.append(connections) } }
      }
      connections.isPatient = hasFailed.load(ordering: .relaxed)
      let end = ContinuousClock.now + Self.callLimit
      var reasons = access.addresses.map { _ in "no answer" }
      var next: Int? = lastMember.load(ordering: .relaxed)
      if connections.isPatient, let failed = next {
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
            .unavailable, "etcd at \(access.addresses[member]) refuses the call: \(failure.reason)")
        case .failure(let failure):
          reasons[member] = failure.reason
          next = firstToServe(.probe(key), on: connections, after: member, before: end, &reasons)
          // A member that lives and was only slow would be as slow again.
          if next == member { connections.isPatient = true }
        case nil: next = nil
        }
      }
      hasFailed.store(true, ordering: .relaxed)
      let tried = zip(access.addresses, reasons).map { "\($0): \($1)" }.joined(separator: "; ")
      throw MetadataStoreError(
        .unavailable, "no member of etcd has served the call in \(Self.callLimit.components.seconds) s (\(tried))",
        advice: "see that most members of etcd run, and that this host reaches them")
    }

    /// Asks all members again and again until one serves the probe; nil where `end` comes first.
    ///
    /// During an election a member that lives is as silent as one that has vanished. Taking them in turn would spend
    /// whole tries on the vanished one after the election is over.
    private func firstToServe(
      _ probe: EtcdRequest, on connections: EtcdConnections, after failed: Int, before end: ContinuousClock.Instant,
      _ reasons: inout [String]
    ) -> Int? {
      defer { connections.abandon() }
      // This says when each member is asked next; a member whose try is under way is not in it.
      var due = Dictionary(uniqueKeysWithValues: reasons.indices.map { ($0, ContinuousClock.now) })
      due[failed] = .now + Self.rest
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
        due[member] = .now + Self.rest
      }
      return nil
    }
  }
#else
  /// Is there with the trait `Etcd`.
  @available(*, unavailable, message: "add traits: [\"Etcd\"] to the .package line of borealis")
  public enum EtcdStore {}
#endif
