#if RADOS
  import BorealisCore
  import BorealisStorageBackend
  import Foundation

  /// The location of a volume in a Ceph cluster, and the settings for connecting to that cluster.
  public struct RADOSOptions: Sendable, Hashable {
    /// The default volume name.
    public static let defaultName = "borealis"

    /// The pool for the volume's metadata, and for its storage nodes unless `zonePools` is set.
    public var pool: String
    /// The volume's name, which is its namespace in the pools: 1 to 63 letters, digits, `.`, `-` and `_`.
    public var name: String
    /// One pool for each zone, for a replication policy that keeps several copies.
    ///
    /// Borealis then replicates the data itself, so each pool is an unreplicated one (size 1) on separate disks. The
    /// volume records the names, so they have to be specified only when it is created.
    public var zonePools: [String]
    /// The path of Ceph's configuration file, or nil to use `CEPH_CONF` and then `/etc/ceph/ceph.conf`.
    public var configurationFile: String?
    /// The Ceph user without the prefix `client.`.
    ///
    /// If it is nil, the user is taken from `--id`, `--user` or `--name` in `CEPH_ARGS`, and defaults to `admin`.
    public var user: String?
    /// The maximum size of each storage node's cache of recently read and written data, which is allocated on demand.
    public var cacheBytes = ByteCount.mebibytes(256)
    /// How long this process waits for an unresponsive process that has the volume open, before it fences that process
    /// and takes the volume over.
    ///
    /// The value is in whole seconds, from one second to one day.
    public var patience = Duration.seconds(5)
    /// The timeout for the Ceph requests that open the volume or access its metadata, from one second to one day.
    ///
    /// Reads and writes of an open node have no timeout, because an abandoned write could still be applied later.
    public var answerLimit = Duration.seconds(45)

    /// Creates options for a volume in `pool`.
    public init(pool: String, name: String = RADOSOptions.defaultName, zonePools: [String] = []) {
      (self.pool, self.name, self.zonePools) = (pool, name, zonePools)
    }

    /// Parses an address of the form `rados:POOL` or `rados:POOL/NAME`.
    ///
    /// - Throws: `.cannotOpen` if the address is malformed.
    public init(address: String) throws(StorageBackendError) {
      let parts = address.dropFirst("rados:".count).split(separator: "/", omittingEmptySubsequences: false)
      guard address.hasPrefix("rados:"), (1...2).contains(parts.count), !parts.contains("") else {
        throw .refusal("'\(address)' is not a valid Ceph storage location", "use rados:POOL or rados:POOL/NAME")
      }
      self.init(pool: String(parts[0]), name: parts.count > 1 ? String(parts[1]) : Self.defaultName)
      try validate()
    }

    /// The address in the form `rados:POOL`, followed by `/NAME` unless the name is the default.
    public var address: String { "rados:\(pool)" + (name == Self.defaultName ? "" : "/\(name)") }

    func validate() throws(StorageBackendError) {
      for word in [pool, name] + zonePools {
        let isPlain = word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
        guard !isPlain || !(1...63).contains(word.count) else { continue }
        throw .refusal("'\(word)' is not a valid pool or volume name", "use 1 to 63 letters, digits, '.', '-' and '_'")
      }
      guard min(patience, answerLimit) >= .seconds(1), max(patience, answerLimit) <= .seconds(86_400) else {
        throw .refusal(
          "a timeout is out of range: patience is \(patience), and answerLimit is \(answerLimit)",
          "set each to a value between one second and one day")
      }
    }

    /// The full Ceph user name, such as `client.admin`.
    ///
    /// It is parsed from `CEPH_ARGS` here, because librados reads every setting from that variable except the user.
    var clientName: String {
      if let user { return "client.\(user)" }
      let words = (ProcessInfo.processInfo.environment["CEPH_ARGS"] ?? "").split { $0 == " " || $0 == "=" }
      for (option, value) in zip(words, words.dropFirst()) {
        if option == "--id" || option == "--user" { return "client.\(value)" }
        if option == "--name" || option == "-n" { return String(value) }
      }
      return "client.admin"
    }
  }
#endif
