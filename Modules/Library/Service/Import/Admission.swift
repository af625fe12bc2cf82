import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisMySQL
import BorealisPostgreSQL
import BorealisSystem

/// The outcome of the operation that leaves no user of an imported database more than a master user's privileges.
package struct Admission: Codable, Equatable, Sendable {
  /// Why the database cannot be used; it has then not been changed.
  package var refusal: String?
  /// What was changed or not examined, for the operator.
  package var notes: [String] = []

  static let operationName: String = "managed-admission"

  package init(refusal: String? = nil) { self.refusal = refusal }

  /// Returns the operation, which removes any further privileges if `disables` is set, and otherwise refuses them.
  package static func operation(master: String, disables: Bool) -> ManagementOperation {
    ManagementOperation(
      operationName, arguments: ["master": master, "disables": "\(disables)"], runsOnWriterHost: true)
  }

  /// Reads the results of the operation.
  package init(_ results: [String: String]) throws {
    self = try StoredJSON.decode(results["admission"] ?? "", at: "the result of the check of the roles")
  }

  package var results: [String: String] { ["admission": StoredJSON.encode(self)] }

  private init(excesses: [String], disables: Bool) {
    let more: String = excesses.count > 20 ? ", and \(excesses.count - 20) more" : ""
    guard !excesses.isEmpty else { return }
    let list: String = excesses.prefix(20).joined(separator: "; ") + more
    if disables {
      notes = ["These privileges were disabled: \(list)."]
    } else {
      refusal =
        "the source has privileges that no user of a service may have: \(list). Remove them, or specify "
        + "--disable-superusers"
    }
  }

  /// Performs the operation on the writer at `address`; blocks.
  init(of server: ServerEngine, at address: EngineAddress, master: String, disables: Bool) throws {
    #if MySQL
      if let engine = server.engine as? MySQLEngine {
        self.init(excesses: try engine.excessPrivileges(revokes: disables), disables: disables)
        return
      }
    #endif
    guard let engine = server.engine as? PostgreSQLEngine else { throw ControlError("the engine has no roles") }
    let superuser: String = server.engine.options.superuser
    let roles = ImportedRoles(
      try AdminClient(engine, cluster: server.cluster, at: address), superuser: superuser, master: master)
    self.init(excesses: try roles.excesses(), disables: disables)
    refusal = try roles.obstacle() ?? refusal
    guard refusal == nil else { return }
    try roles.convert(verifier: engine.verifier(of: server.password(), for: superuser))
    let extensions: [String] = try roles.uncheckedExtensions()
    guard !extensions.isEmpty else { return }
    notes.append(
      "A superuser has created these extensions, which were not checked: \(extensions.joined(separator: ", ")).")
  }
}

extension DefinitionService {
  func addAdmission(to hooks: inout ManagementService.Hooks, _ engine: ServerEngine) {
    hooks.operations[Admission.operationName] = { [self] arguments, cluster in
      try Self.check(arguments, has: ["master", "disables"])
      guard let address = await cluster.writerState.writer?.address else {
        throw ManagementError(.refused, "the cluster has no writer; try again")
      }
      let (master, disables): (String, Bool) = (arguments["master"] ?? "", arguments["disables"] == "true")
      return try await serialized {
        try await onThread(throwing: { try Admission(of: engine, at: address, master: master, disables: disables) })
      }.results
    }
  }
}
