#if RADOS
  import BorealisCore
  import BorealisStorageBackend
  import Foundation

  /// Where in a Ceph cluster a volume is, and how that cluster is reached.
  public struct RADOSOptions: Sendable, Hashable {
    /// The name of a volume that was given none.
    public static let defaultName = "borealis"

    /// The pool with the volume's metadata, and with its storage nodes unless there are `zonePools`.
    public var pool: String
    /// The volume's name, which is its namespace in the pools: 1 to 63 letters, digits, `.`, `-` and `_`.
    public var name: String
    /// For a policy of several copies: a pool of one copy for each of its zones, each on disks of its own.
    ///
    /// A volume remembers them, so they need only be given when it is created.
    public var zonePools: [String]
    /// Ceph's configuration file; nil: where Ceph's own tools look, which is `CEPH_CONF`, then `/etc/ceph/ceph.conf`.
    public var configurationFile: String?
    /// Ceph's user, without `client.`; nil: as `--id`, `--user` or `--name` in `CEPH_ARGS` say, or else `admin`.
    public var user: String?
    /// Memory in which each storage node keeps what it has lately read or written; it is taken as it is needed.
    public var cacheBytes = ByteCount.mebibytes(256)
    /// How long whoever has the volume may be silent before it is shut out and the volume is taken; whole seconds.
    public var patience = Duration.seconds(5)
    /// How long an answer of Ceph is waited for while something is opened, and for metadata.
    ///
    /// Reads and writes of an open node wait as long as Ceph takes: a write that was given up could still arrive.
    public var answerLimit = Duration.seconds(45)

    /// Describes a volume in `pool`.
    public init(pool: String, name: String = RADOSOptions.defaultName, zonePools: [String] = []) {
      (self.pool, self.name, self.zonePools) = (pool, name, zonePools)
    }

    /// Reads an address as people write it: `rados:POOL` or `rados:POOL/NAME`.
    ///
    /// - Throws: `.cannotOpen` where it is none.
    public init(address: String) throws(StorageBackendError) {
      let parts = address.dropFirst("rados:".count).split(separator: "/", omittingEmptySubsequences: false)
      guard address.hasPrefix("rados:"), (1...2).contains(parts.count), !parts.contains("") else {
        throw .refusal("'\(address)' is no place in Ceph", "write rados:POOL, or rados:POOL/NAME")
      }
      self.init(pool: String(parts[0]), name: parts.count > 1 ? String(parts[1]) : Self.defaultName)
      try validate()
    }

    /// The place as people write it: `rados:POOL`, with `/NAME` unless that is the default.
    public var address: String { "rados:\(pool)" + (name == Self.defaultName ? "" : "/\(name)") }

    func validate() throws(StorageBackendError) {
      for word in [pool, name] + zonePools {
        let isPlain = word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
        guard !isPlain || !(1...63).contains(word.count) else { continue }
        throw .refusal("'\(word)' is no name of a pool or a volume", "give 1 to 63 letters, digits, '.', '-' and '_'")
      }
      guard min(patience, answerLimit) >= .seconds(1), max(patience, answerLimit) <= .seconds(86_400) else {
        throw .refusal("patience is \(patience), and answerLimit \(answerLimit)", "give each a second to a day")
      }
    }

    /// The user's name as Ceph writes it: librados reads all other settings from `CEPH_ARGS` by itself, but not this.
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
