import Borealis
import BorealisClusterDirectory
import BorealisSystem
import Foundation

extension BlueGreen {
  /// The ports of a cluster's endpoints and its proxy, which production and standby exchange in a switch.
  struct Listeners: Codable, Equatable, Sendable {
    static let operationName = "set-listeners"
    /// The operation that closes all ports and removes them from `cluster.json`.
    ///
    /// The other cluster of the deployment can then use the ports, even if the cluster that closed them restarts.
    static let closing = ManagementOperation(operationName)

    var ports: [String: UInt16]
    var proxy: ProxySettings?
    /// The operation that opens these ports instead of the current ones, and saves them.
    var opening: ManagementOperation {
      ManagementOperation(Self.operationName, arguments: ["to": StoredJSON.encode(self)])
    }

    init(_ file: ClusterFile) { (ports, proxy) = (file.ports ?? [:], file.proxy) }
    /// Reads the arguments of the operation, or returns nil for `closing`.
    init?(_ arguments: [String: String]) throws {
      try DefinitionService.check(arguments, has: [], mayHave: ["to"])
      guard let text = arguments["to"] else { return nil }
      self = try JSONDecoder().decode(Self.self, from: Data(text.utf8))
    }
  }

  /// The state of a blue/green deployment, which the directories of both clusters store in `blue-green.json`.
  ///
  /// Each save increments `revision`, so if a crash leaves the copies different, the copy with the higher revision is
  /// valid.
  package struct Record: Codable, Equatable, Sendable {
    /// The listeners of both roles at the beginning of a switch.
    struct Switch: Codable, Equatable, Sendable {
      var production: Listeners
      var standby: Listeners
    }
    private var format = 1
    private var revision = 0
    /// The absolute path of the cluster that takes writes; a switch that has changed this path is not rolled back.
    package var production: String
    package var standby: String
    /// Whether the standby has been created and has begun to replicate from production.
    var isReady = false
    /// Set from the beginning of a switch until both clusters are in their roles.
    var unfinished: Switch?
    /// A digest of each cluster's schema, keyed by the cluster's directory, for detecting later DDL.
    ///
    /// It is nil if an earlier release wrote the record.
    var definitions: [String: String]?
    /// True if the scheduled jobs are off on the standby, so that a switch must move them.
    var movesJobs: Bool?

    init(production: String, standby: String) { (self.production, self.standby) = (production, standby) }
    private static func path(in directory: String) -> String { directory + "/blue-green.json" }
    /// Returns whether a directory has the file, even one that cannot be read; blocks.
    static func exists(in directory: String) -> Bool {
      Files.exists(path(in: directory)) || ofHost(in: directory) != nil
    }
    /// Returns what a service on several machines has told a host, which has no such file.
    private static func ofHost(in directory: String) -> Record? {
      // A host does not start with an unreadable `network.json`.
      guard let part = try? ManagedNetwork.load(from: directory)?.service?.blueGreen else { return nil }
      let own: String = RestoreTarget.resolved(directory)
      var record: Record =
        part == .publishing ? Record(production: own, standby: "") : Record(production: "", standby: own)
      record.isReady = part != .changing
      return record
    }

    /// Returns the deployment that a directory is part of, or nil if there is none; blocks.
    package static func load(from directory: String) throws(ControlError) -> Record? {
      func read(_ directory: String, mustBeReadable: Bool) throws(ControlError) -> Record? {
        let file = path(in: directory)
        guard let text = try mustBeReadable ? StoredJSON.text(at: file) : Files.text(of: file) else { return nil }
        return try StoredJSON.decode(text, at: file) as Record
      }
      guard let own = try read(directory, mustBeReadable: true) else { return ofHost(in: directory) }
      let pair = [own.production, own.standby]
      guard pair.contains(RestoreTarget.resolved(directory)) else {
        throw ControlError(
          "\(path(in: directory)) belongs to \(pair.joined(separator: " and ")); move the directory back, or delete that file"
        )
      }
      // The copies can disagree about the roles only during a switch, so only then must both be readable. At other
      // times, the other directory's copy is ignored if it is unreadable, so that the deployment can be ended even if
      // the other cluster's disk has failed.
      let copies = try pair.map { side throws(ControlError) in try read(side, mustBeReadable: own.unfinished != nil) }
      return copies.compactMap { $0 }.filter {
        Set([$0.production, $0.standby]) == Set(pair)
      }
      .max { $0.revision < $1.revision }
    }
    /// Stores the next revision; durable on return.
    mutating func save() throws(SystemError) {
      revision += 1
      for directory in [production, standby] where Files.exists(ClusterFile.path(in: directory)) {
        try Files.write(StoredJSON.encode(self) + "\n", to: Self.path(in: directory), mode: 0o600)
      }
    }
    static func remove(in directory: String) { Files.removeAll(path(in: directory)) }
    /// Removes both copies, that of production last.
    ///
    /// A copy that cannot be loaded stays, and the next blue/green command in its directory reports the reason.
    func remove() {
      for directory in [standby, production] where (try? Self.load(from: directory)) != nil {
        Self.remove(in: directory)
      }
    }
  }
}
