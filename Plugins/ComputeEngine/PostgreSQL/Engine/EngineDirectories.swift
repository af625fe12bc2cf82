import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem
import Synchronization

/// Where clusters and instances have their directories, and who uses which of them.
///
///     DIRECTORY/CLUSTER/secrets/                  superuser-password, cluster-password, ca.crt, ca.key, databases
///     DIRECTORY/CLUSTER/user-id                   the private user ID of the servers, for operators
///     DIRECTORY/CLUSTER/service-user              optional: an account that the operator has chosen instead
///     DIRECTORY/CLUSTER/INSTANCE/address          where it listens, kept over restarts
///     DIRECTORY/CLUSTER/INSTANCE/certificates/    its certificate: to make one takes longer than to start a server
///     DIRECTORY/CLUSTER/INSTANCE/log              what its servers say; log.1 is the one before
///     DIRECTORY/CLUSTER/INSTANCE/0/data-mount/    the mount
///     DIRECTORY/CLUSTER/INSTANCE/0/server/        the server's configuration
///     DIRECTORY/CLUSTER/INSTANCE/0/socket/        its socket; in /tmp where that path is too long for one
///
/// A life of an instance has the first of 0, 1, … that no other life in this process has: one that was abandoned may
/// still run when the next one of its name starts.
final class EngineDirectories: Sendable {
  private let root: String
  /// Directories of lives, and the home of each instance that ever had one here.
  private let taken = Mutex<Set<String>>([])
  /// What servers keep of the passwords of `ClusterRole`, by cluster.
  private let verifiers = Mutex<[String: String]>([:])
  /// Databases that let in, by cluster, besides `postgres` and `template1`.
  private let databases = Mutex<[String: [String]]>([:])
  /// Until when a cluster's database `postgres` is not tried first, since it did not let in.
  private let homeless = Mutex<[String: Instant]>([:])
  /// The major version of each cluster's servers, once one has started here.
  private let versions = Mutex<[String: Int]>([:])
  /// The identity of each cluster's servers, once one has started here.
  private let accounts = Mutex<[String: ServerAccount]>([:])
  /// Secrets are made by one at a time.
  private let turn = Mutex<Void>(())
  /// Addresses are chosen by one at a time.
  private let addressing = Mutex<Void>(())
  /// Logs are written by one at a time: two lives of an instance have the same one.
  private let logging = Mutex<Void>(())

  init(_ root: String) { self.root = root }

  func secrets(of cluster: String) -> String { "\(root)/\(cluster)/secrets" }
  func home(_ cluster: String, _ instance: InstanceIdentifier) -> String { "\(root)/\(cluster)/\(instance)" }

  /// Returns the identity of a cluster's servers, or nil unless this process runs as root; blocks.
  func account(
    of cluster: String, _ options: PostgreSQLOptions, _ mounter: any FileSystemMounter
  ) throws(PostgreSQLError) -> ServerAccount? {
    try accounts.withLock { accounts throws(PostgreSQLError) in
      if let known = accounts[cluster] { return known }
      let directory = "\(root)/\(cluster)"
      guard let account = try ServerAccount.choose(for: directory, options, mounter) else { return nil }
      // Instances that do not start again may have left keys and passwords that an earlier user can read.
      for home in SystemFiles.names(in: directory).map({ "\(directory)/\($0)" }) {
        let folders = ["certificates"] + SystemFiles.names(in: home).filter { Int($0) != nil }.map { $0 + "/server" }
        for folder in folders where SystemFiles.exists("\(home)/\(folder)") {
          try account.restrict("\(home)/\(folder)")
        }
      }
      accounts[cluster] = account
      return account
    }
  }

  /// Takes a directory for a life of an instance.
  ///
  /// The first time, what a process that was killed has left in the others is taken away; blocks meanwhile.
  func claim(_ cluster: String, _ instance: InstanceIdentifier, _ mounter: any FileSystemMounter) -> String {
    let home = home(cluster, instance)
    return taken.withLock { taken in
      // Of a process that ended before; while their mount is there, they can be told by it.
      if !taken.contains(where: { $0.hasPrefix(home + "/") }) { ProcessTree.killOrphans(below: home) }
      var number = 0
      while !taken.insert("\(home)/\(number)").inserted { number += 1 }
      if taken.insert(home).inserted {
        for other in SystemFiles.names(in: home).compactMap({ Int($0) }) where other != number {
          clean("\(home)/\(other)", mounter)
        }
      }
      return "\(home)/\(number)"
    }
  }
  /// Takes away what a process that was killed has left in a directory that no life of this one may ever have.
  private func clean(_ path: String, _ mounter: any FileSystemMounter) {
    // Where it is to mount something, the mounter takes a dead mount away, and refuses if a process serves one: an
    // empty file system for a moment is enough.
    guard let nothing = try? VolumeFileSystem.format(on: InMemoryPageSpace()),
      let mount = try? mounter.mount(nothing, at: path + "/data-mount", options: MountOptions())
    else { return }
    ServerFiles.removeLeftovers(notedIn: path + "/server")
    mount.abort()
  }
  /// Gives it back: nothing of that life runs any more.
  func release(_ path: String) { _ = taken.withLock { $0.remove(path) } }

  /// Bytes of a log after which the next one is begun.
  private static let logBytesMax = 16 << 20
  /// Adds a line to the log of an instance's servers.
  func log(_ line: String, of cluster: String, _ instance: InstanceIdentifier) {
    logging.withLock { _ in
      SystemFiles.append(line, to: home(cluster, instance) + "/log", bytesMax: Self.logBytesMax)
    }
  }

  // MARK: Secrets

  /// The superuser's password, made where there is none; new, until `passwordIsSet`: the database may have another one.
  ///
  /// The text is empty if the database has a password that must be kept although it is not known here.
  func password(of cluster: String) throws(PostgreSQLError) -> (text: String, isNew: Bool) {
    try turn.withLock { _ throws(PostgreSQLError) in
      let path = secrets(of: cluster) + "/superuser-password"
      if let text = SystemFiles.text(of: path)?.split(separator: "\n").first {
        return (String(text), SystemFiles.exists(unset(cluster)))
      }
      if SystemFiles.exists(secrets(of: cluster) + "/" + ServerSecrets.unknownMark) { return ("", true) }
      try SystemFiles.makeDirectory(secrets(of: cluster), mode: 0o711)
      // First: a start that fails, or this process's end, leaves it.
      try SystemFiles.write("", to: unset(cluster), mode: 0o600)
      return (try Self.makePassword(in: path), true)
    }
  }
  static func randomPassword() -> String {
    let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789")
    // 190 bits of the system's own randomness; letters and digits need no quoting anywhere.
    return String((0..<32).map { _ in letters[Int.random(in: letters.indices)] })
  }
  private static func makePassword(in path: String) throws(PostgreSQLError) -> String {
    let new = randomPassword()
    try SystemFiles.write(new + "\n", to: path, mode: 0o600)
    return new
  }
  /// The password of `ClusterRole`, made where there is none.
  func clusterPassword(of cluster: String) throws(PostgreSQLError) -> String {
    try turn.withLock { _ throws(PostgreSQLError) in
      let path = secrets(of: cluster) + "/cluster-password"
      if let text = SystemFiles.text(of: path)?.split(separator: "\n").first { return String(text) }
      try SystemFiles.makeDirectory(secrets(of: cluster), mode: 0o711)
      // The writer has to be told.
      verifiers.withLock { $0[cluster] = nil }
      return try Self.makePassword(in: path)
    }
  }
  /// What the cluster's writers keep of that password, as far as this process has told one; nil: it has not.
  func verifier(of cluster: String) -> String? { verifiers.withLock { $0[cluster] } }
  /// Notes what a writer is told to keep of it.
  func note(verifier: String, of cluster: String) { verifiers.withLock { $0[cluster] = verifier } }
  /// The major version of a cluster's servers; 0: none has started here.
  func version(of cluster: String) -> Int { versions.withLock { $0[cluster] ?? 0 } }
  /// Notes the version of a server that has started.
  func note(version: Int, of cluster: String) { versions.withLock { $0[cluster] = version } }
  /// Databases for the cluster's own connections that end at once, in the order in which they are to be tried.
  func databases(of cluster: String) -> [String] {
    let others = ["template1"] + (databases.withLock { $0[cluster] } ?? noted(cluster))
    // Each refusal is a line in the server's log.
    return isHomeless(cluster) ? others + [PostgreSQLServer.ownDatabase] : [PostgreSQLServer.ownDatabase] + others
  }
  /// Whether the database `postgres` has not let the cluster in lately.
  func isHomeless(_ cluster: String) -> Bool {
    homeless.withLock { $0[cluster].map { SystemClock.now < $0 } ?? false }
  }
  /// Notes that it has not: for a minute it is not tried first.
  func noteHomeless(_ cluster: String) {
    homeless.withLock { $0[cluster] = SystemClock.now.advanced(byMilliseconds: 60_000) }
  }
  private func noted(_ cluster: String) -> [String] {
    SystemFiles.text(of: databaseNote(cluster))?.split(separator: "\n").map(String.init) ?? []
  }
  /// Notes which others there are; kept over restarts, since the next start may need one.
  func note(databases names: [String], of cluster: String) {
    // One in a line: there may be line feeds in names.
    let names = names.filter { !$0.contains("\n") }
    let isNew = databases.withLock { databases in
      defer { databases[cluster] = names }
      return databases[cluster] != names
    }
    guard isNew, noted(cluster) != names else { return }
    try? SystemFiles.write(names.map { $0 + "\n" }.joined(), to: databaseNote(cluster), mode: 0o600)
  }
  private func databaseNote(_ cluster: String) -> String { secrets(of: cluster) + "/databases" }
  /// The database has the password.
  func passwordIsSet(of cluster: String) { SystemFiles.removeAll(unset(cluster)) }
  /// There while the database may have another password than the file.
  private func unset(_ cluster: String) -> String { secrets(of: cluster) + "/superuser-password-unset" }
  /// A server's certificates, signed by the cluster's authority, which is made where there is none.
  func certificates(
    of cluster: String, names: [String], in path: String, owner: ServiceUser?
  ) throws(PostgreSQLError) -> ServerCertificates {
    try turn.withLock { _ throws(PostgreSQLError) in
      try SystemFiles.makeDirectory(secrets(of: cluster), mode: 0o711)
      _ = try ServerCertificates.makeAuthority(in: secrets(of: cluster), cluster: cluster)
      return try ServerCertificates.make(in: path, authority: secrets(of: cluster), names: names, owner: owner)
    }
  }
  /// Takes a step of replacing the cluster's authority.
  func rotateAuthority(_ step: String, of cluster: String) throws(PostgreSQLError) {
    try turn.withLock { _ throws(PostgreSQLError) in
      try ServerCertificates.rotateAuthority(step, in: secrets(of: cluster), cluster: cluster)
    }
  }

  // MARK: Addresses

  /// Returns the address at which an instance listened before if that is free, or else another one.
  ///
  /// - Parameter taken: Addresses to which the server has just failed to bind.
  func address(
    of cluster: String, _ instance: InstanceIdentifier, _ options: PostgreSQLOptions, taken: [EngineAddress] = []
  ) throws(PostgreSQLError) -> EngineAddress {
    // One after the other: several are started side by side, and each sees what was given to those before.
    try addressing.withLock { _ throws(PostgreSQLError) in try nextAddress(of: cluster, instance, options, taken) }
  }
  private func nextAddress(
    of cluster: String, _ instance: InstanceIdentifier, _ options: PostgreSQLOptions, _ taken: [EngineAddress]
  ) throws(PostgreSQLError) -> EngineAddress {
    let path = home(cluster, instance) + "/address"
    let before = Self.address(in: path).flatMap { before in
      let isAllowed = before.host == options.host && options.ports?.contains(before.port) != false
      return isAllowed || options.hasAddressForEach && before.host.hasPrefix("127.") ? before : nil
    }
    if let before, !taken.contains(before), ListeningAddress.isFree(before.host, before.port) { return before }
    let own = options.hasAddressForEach ? ownAddress(cluster) : nil
    guard let new = own ?? freeAddress(cluster, options, taken) else {
      let range = options.ports.map { " from \($0.lowerBound) to \($0.upperBound)" } ?? ""
      throw PostgreSQLError(.notStarted, "instance \(instance)", "no free port\(range) is available on \(options.host)")
    }
    // Who has the place of before only for now does not keep the instance from it for ever.
    if before == nil {
      try SystemFiles.makeDirectory(home(cluster, instance), mode: 0o711)
      try SystemFiles.write("\(new)\n", to: path, mode: 0o644)
    }
    return new
  }
  /// Returns a free port on `options.host`, preferring one that no other instance of the cluster has had.
  private func freeAddress(_ cluster: String, _ options: PostgreSQLOptions, _ taken: [EngineAddress]) -> EngineAddress?
  {
    guard let ports = options.ports else {
      return ListeningAddress.freePort(on: options.host).map { EngineAddress(host: options.host, port: $0) }
    }
    let others = knownAddresses(cluster)
    let free = ports.lazy.map { EngineAddress(host: options.host, port: $0) }
      .filter { !taken.contains($0) && ListeningAddress.isFree($0.host, $0.port) }
    return free.first { !others.contains($0) } ?? free.first
  }
  private func knownAddresses(_ cluster: String) -> [EngineAddress] {
    SystemFiles.names(in: "\(root)/\(cluster)").compactMap { Self.address(in: "\(root)/\(cluster)/\($0)/address") }
  }
  private static func address(in file: String) -> EngineAddress? {
    guard let line = SystemFiles.text(of: file)?.split(separator: "\n").first, let colon = line.lastIndex(of: ":"),
      let port = UInt16(line[line.index(after: colon)...])
    else { return nil }
    return EngineAddress(host: String(line[..<colon]), port: port)
  }
  /// An address of the loopback network that no other instance of this cluster has, with the standard port; nil where
  /// that is taken on all of them, or this system has but one.
  private func ownAddress(_ cluster: String) -> EngineAddress? {
    // Clusters are apart by their directories' names: FNV-1a, the same at each start.
    let hash = "\(root)/\(cluster)".utf8.reduce(UInt32(2_166_136_261)) { ($0 ^ UInt32($1)) &* 16_777_619 }
    let network = "127.\(1 + hash % 254).\(hash >> 8 & 255)"
    let others = knownAddresses(cluster)
    let free = (1...64).lazy.map { EngineAddress(host: "\(network).\($0)", port: Self.standardPort) }
      .filter { ListeningAddress.isFree($0.host, $0.port) }
    // Those of instances that were removed long ago are taken when there is nothing else.
    return free.first { !others.contains($0) } ?? free.first
  }
  private static let standardPort: UInt16 = 5432
}
