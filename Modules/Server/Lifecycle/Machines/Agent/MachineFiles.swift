#if Router && Etcd
  import BorealisClusterDirectory
  import BorealisSystem

  /// Maintains a machine's catalog replicas, and the files that clients need, such as `ca.crt`; all calls block.
  final class MachineFiles: Sendable {
    private let directory: String
    private let hostsFile: HostsFile?
    /// The text of the file `credentials` as the leader last sent it, and a local edit that the leader lacks.
    ///
    /// A local edit is sent to the leader in the machine's report. Until the leader's orders contain the edited text,
    /// `apply` does not overwrite the file.
    private let credentials = Guarded<(installed: String?, edited: String?)>((nil, nil))
    private var replicas: String { directory + "/replicas" }

    init(in directory: String, hostsFile: String?) throws {
      self.directory = directory
      self.hostsFile = hostsFile.map(HostsFile.init)
      try Files.makeDirectory(replicas, mode: 0o700)
    }

    var editedCredentials: String? { credentials.withLock { $0.edited } }
    /// The free and the total space in bytes, rounded down to mebibytes so that the machine's report seldom changes.
    ///
    /// The space of the local caches counts as free, so that they have no effect on the placement of volumes.
    var space: (free: UInt64?, total: UInt64?) {
      var status = statvfs()
      guard statvfs(directory, &status) == 0 else { return (nil, nil) }
      let bytes = [status.f_bavail, status.f_blocks].map { (UInt64($0) * UInt64(status.f_frsize)) & ~0xF_FFFF }
      return (min(bytes[0] + MachineCaches.reclaimableBytes, bytes[1]), bytes[1])
    }

    // MARK: The catalog

    private var versions: [String] { Files.names(in: replicas).filter { !$0.contains(".") }.sorted() }
    var newestReplica: String? { versions.last }
    /// The generation of the newest replica, or nil if there is none that can be read.
    var generation: UInt32? { newestReplica.flatMap { try? replica($0) }?.generation }

    /// Stores a replica durably, and deletes all earlier ones except `current`, the version that is still in effect.
    func store(_ text: String, as version: String, keeping current: String?) throws {
      guard version.allSatisfy({ $0.isHexDigit || $0 == "-" }) else {
        throw ControlError("the version is invalid")
      }
      try platform.writing {
        try Files.write(text, to: "\(replicas)/\(version)", mode: 0o600)
      }
      // A version begins with a 16-digit sequence number. Any other replica with the same number was left by a failed
      // request, and is deleted too. A file that cannot be deleted only takes space, and the next call tries again.
      for other in versions where other != current && other != version {
        if other.prefix(16) <= version.prefix(16) { unlink("\(replicas)/\(other)") }
      }
    }
    func replica(_ version: String) throws -> ServiceReplica {
      guard versions.contains(version), let text = Files.text(of: "\(replicas)/\(version)", bytesMax: 1 << 30) else {
        throw ControlError("it has no copy of the catalog with the version \(version)")
      }
      return try StoredJSON.decode(text, at: "\(replicas)/\(version)")
    }

    // MARK: The files for users

    /// Writes the files that the orders contain, updates the endpoints' names in the hosts file, and returns any
    /// errors.
    ///
    /// `id` identifies new orders, and is nil if they are the same as in the previous call. If it is nil, the hosts
    /// file, such as `/etc/hosts`, is checked against the endpoints' names from the last new orders.
    func apply(_ orders: MachineOrders, id: String?) -> [String] {
      var problems: [String] = []
      for (name, text) in orders.files.sorted(by: <) {
        let found = Files.text(of: "\(directory)/\(name)")
        if name == "credentials", noteCredentials(found, ordered: text) { continue }
        guard found != text else { continue }
        do { try Files.write(text, to: "\(directory)/\(name)", mode: name == "ca.crt" ? 0o644 : 0o600) } catch {
          problems.append("\(error)")
        }
      }
      // A leader of an earlier release has dropped the limited keys, so this copy could no longer be revoked.
      if orders.files["credentials"] != nil, orders.files["limited-keys.copy"] == nil {
        unlink(directory + "/limited-keys.copy")
      }
      guard let hostsFile, let label = orders.nameLabel else { return problems }
      let entries = id == nil ? nil : orders.names.map { (address: $0.first ?? "", name: $0.last ?? "") }
      return problems + [hostsFile.update(label: label, entries: entries)].compactMap(\.self)
    }
    /// Records and returns whether the file `credentials` has a local edit that the leader lacks.
    private func noteCredentials(_ found: String?, ordered: String) -> Bool {
      credentials.withLock { known in
        let isEdited = known.installed != nil && found != nil && found != known.installed && found != ordered
        known = isEdited ? (known.installed, found) : (ordered, nil)
        return isEdited
      }
    }
  }
#endif
