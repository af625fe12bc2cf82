#if RADOS
  import BorealisCore
  import BorealisParsing
  import BorealisStorageBackend
  import BorealisSystem
  import CBorealisRADOS
  import Foundation
  import Synchronization

  /// One client of a Ceph cluster, which Ceph can *blocklist* in order to reject its further requests.
  ///
  /// A process uses one connection per volume, so that one blocklist entry fences all of its writes. A blocklisted
  /// connection is never reestablished.
  final class RADOSConnection: @unchecked Sendable {
    // @unchecked: librados lets any thread use `cluster`, which lives as long as this object.
    let cluster: rados_t
    let options: RADOSOptions
    /// The locks that this connection holds or is acquiring.
    ///
    /// They are tracked here, because Ceph does not stop a connection from acquiring the same lock twice.
    let locks = Guarded<Set<String>>([])
    /// The addresses of the clients that this connection has blocklisted.
    private let fencedClients = Guarded<Set<String>>([])
    private let blocklisted = Atomic(false)
    private let listeners = Guarded<[@Sendable () -> Void]>([])

    /// The lifetime of a blocklist entry, ten years.
    ///
    /// With Ceph's default of one hour, a fenced process that was suspended for longer could write again.
    private static let blocklistSeconds = 10 * 365 * 86_400
    /// The timeout for connecting to the monitors, instead of Ceph's default of five minutes.
    private static let monitorSeconds = 10

    /// Connects to the monitors; blocks.
    init(_ options: RADOSOptions) throws(StorageBackendError) {
      try options.validate()
      var made: rados_t?
      guard rados_create2(&made, "ceph", options.clientName, 0) == 0, let made else {
        throw .refusal("'\(options.clientName)' is not a valid Ceph user name", "use a name such as client.borealis")
      }
      do throws(StorageBackendError) { try Self.connect(made, options) } catch {
        rados_shutdown(made)
        throw error
      }
      RADOSExit.watch()
      (cluster, self.options) = (made, options)
    }

    deinit { RADOSExit.shutDown(cluster) }

    private static func connect(_ cluster: rados_t, _ options: RADOSOptions) throws(StorageBackendError) {
      let named = options.configurationFile ?? ProcessInfo.processInfo.environment["CEPH_CONF"]
      let read = rados_conf_read_file(cluster, options.configurationFile)
      // The default file may be missing, because `CEPH_ARGS` can supply all settings.
      guard read == 0 || named == nil && read == -ENOENT else {
        throw .refusal(
          "could not read the Ceph configuration \(named ?? "/etc/ceph/ceph.conf"): "
            + "\(String(cString: strerror(-read)))",
          "copy ceph.conf from the Ceph cluster, and set CEPH_CONF to its path")
      }
      guard rados_conf_parse_env(cluster, nil) == 0 else {
        throw .refusal("could not parse CEPH_ARGS", "use the option syntax of the `ceph` command")
      }
      var monitors = [CChar](repeating: 0, count: 16 << 10)
      rados_conf_get(cluster, "mon_host", &monitors, monitors.count)
      rados_conf_set(cluster, "client_mount_timeout", "\(monitorSeconds)")
      rados_conf_set(cluster, "rados_mon_op_timeout", "\(options.answerLimit.components.seconds)")
      // Timeouts of OSD operations are always disabled, because a write that timed out could still be applied after a
      // newer one.
      rados_conf_set(cluster, "rados_osd_op_timeout", "0")
      let result = rados_connect(cluster)
      guard result < 0 else { return }
      // Without `mon_host`, librados looks for SRV records in DNS.
      let addresses = monitors[0] == 0 ? "the addresses in DNS" : text(of: monitors)
      if monitors[0] == 0, result == -ENOENT {
        throw .refusal(
          "\(options.address): no Ceph monitors are configured (mon_host) or listed in DNS, or the keyring is missing",
          "copy ceph.conf and a keyring from the Ceph cluster to /etc/ceph, or set CEPH_CONF to the path of "
            + "the file")
      }
      let who = "the Ceph monitors at \(addresses)"
      if result == -ETIMEDOUT {
        throw .refusal(
          "\(who) did not respond within \(monitorSeconds) s", "check that `ceph status` works on this machine")
      }
      throw .refusal(
        "\(who) rejected the user \(options.clientName): \(String(cString: strerror(-result)))",
        "check the keyring and the user (--id in CEPH_ARGS) with `ceph status`")
    }

    /// Returns the result of a librados call, or throws if it is an error.
    @discardableResult
    func check(_ result: Int32, _ subject: @autoclosure () -> String) throws(RADOSFailure) -> Int {
      guard result < 0 else { return Int(result) }
      if result == -RADOSFailure.blocklisted { noteFenced() }
      throw RADOSFailure(number: -result, subject: subject())
    }

    /// Runs a monitor command, and returns its JSON object, or an empty dictionary for any other response.
    @discardableResult
    func ask(_ command: String, _ arguments: [String: String] = [:]) throws(RADOSFailure) -> [String: Any] {
      let whole = arguments.merging(["prefix": command, "format": "json"]) { $1 }
      return try ask(command, json: JSONText.encode(whole))
    }
    private func ask(_ command: String, json: String) throws(RADOSFailure) -> [String: Any] {
      let data: Data = try answer(to: command, json: json)
      return (try? JSONSerialization.jsonObject(with: data)) as? [String: Any] ?? [:]
    }
    private func answer(to command: String, json: String) throws(RADOSFailure) -> Data {
      var (answer, remark): (UnsafeMutablePointer<CChar>?, UnsafeMutablePointer<CChar>?)
      var (answerLength, remarkLength) = (0, 0)
      defer { for buffer in [answer, remark] { rados_buffer_free(buffer) } }
      try check(
        borealis_rados_command(cluster, json, &answer, &answerLength, &remark, &remarkLength), "`ceph \(command)`")
      return answer.map { Data(bytes: $0, count: answerLength) } ?? Data()
    }

    // MARK: Fencing

    /// Blocklists the client at `address`.
    ///
    /// After this call returns, that client can no longer write to an object once this connection has accessed the
    /// object. The reason is that the blocklist is part of Ceph's OSD map, and this call ends by fetching the map that
    /// has the new entry. Each request carries the version of its sender's map, and an OSD (a Ceph storage daemon)
    /// catches up to that version before it responds.
    func addToBlocklist(_ address: String) throws(RADOSFailure) {
      // The monitors ignore an expiry without a decimal point, which `JSONSerialization` omits for a whole number. The
      // JSON is therefore built by hand.
      let order = #"{"prefix": "osd blocklist", "blocklistop": "add", "addr": "\#(address)", "#
      do {
        _ = try ask("osd blocklist add \(address)", json: order + #""expire": \#(Self.blocklistSeconds).0}"#)
      } catch {
        // Monitors answer a command that they do not know with EINVAL.
        guard error.number == EINVAL else { throw error }
        throw RADOSFailure(number: EINVAL, subject: "\(error.subject), which needs Ceph 16 (Pacific) or later")
      }
      try fetchLatestMap()
      fencedClients.withLock { _ = $0.insert(address) }
    }
    /// Asks the monitors whether the client at `address` is on the blocklist.
    func isOnBlocklist(_ address: String) throws(RADOSFailure) -> Bool {
      let list: Data = try answer(to: "osd blocklist ls", json: JSONText.encode(["prefix": "osd blocklist ls"]))
      return String(decoding: list, as: UTF8.self).split(whereSeparator: \.isWhitespace).contains(address[...])
    }
    func hasFenced(_ address: String) -> Bool { fencedClients.withLock { $0.contains(address) } }
    func fetchLatestMap() throws(RADOSFailure) {
      try check(rados_wait_for_latest_osdmap(cluster), "the OSD map")
    }

    /// Whether Ceph has reported that this connection is blocklisted.
    var isFenced: Bool { blocklisted.load(ordering: .relaxed) }
    /// Calls `listener` once, on a new thread, when the connection is known to be blocklisted.
    func onFenced(_ listener: @escaping @Sendable () -> Void) {
      listeners.withLock { $0.append(listener) }
      if isFenced { noteFenced() }
    }
    private func noteFenced() {
      blocklisted.store(true, ordering: .relaxed)
      let waiting = listeners.withLock { listeners in
        defer { listeners = [] }
        return listeners
      }
      for listener in waiting { _ = WorkerThread("ceph takeover", listener) }
    }
  }

  /// Decodes a null-terminated C string.
  func text(of buffer: some Sequence<CChar>) -> String {
    String(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }
#endif
