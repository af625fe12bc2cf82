import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisMachines
import BorealisSystem

// The handlers of reboots and of the operations that only `borealis serve` uses.
extension DefinitionService {
  func addManagedOperations(to hooks: inout ManagementService.Hooks, _ passwords: PasswordService?) {
    // The first operation reboots an instance of this process. The second also looks for the instance on other hosts.
    hooks.operations[ManagedOperation.rebootName] = { arguments, cluster in
      try Self.check(arguments, has: ["instance"])
      try await cluster.reboot(InstanceIdentifier(arguments["instance"] ?? ""))
      return [:]
    }
    hooks.operations[ManagementOperation.reboot("").name] = { [self] arguments, _ in
      try Self.check(arguments, has: ["instance"])
      try await reboot(arguments["instance"] ?? "")
      return [:]
    }
    guard let engine, let passwords, engine.network != nil else { return }
    addAdmission(to: &hooks, engine)
    addBranchCleaning(to: &hooks, engine)
    hooks.operations[ManagedOperation.masterUserName] = { [self] arguments, _ in
      // The service of release 0.6.0 also sends `overlap`, which no user has requested.
      try Self.check(arguments, has: ["name"], mayHave: ["password", "database", "overlap"])
      try Self.check(password: arguments["password"])
      let name = arguments["name"] ?? ""
      try await serialized { [cluster] in
        let isRotated = await passwords.rotation != nil
        let user = MasterUser(
          name: name, password: isRotated ? nil : arguments["password"], database: arguments["database"])
        try await engine.adapter.setUp(user, engine, in: cluster)
        if isRotated, let password = arguments["password"] {
          try await passwords.set(password, of: name)
        }
      }
      return [:]
    }
    hooks.operations[ManagedOperation.login.name] = { arguments, cluster in
      try Self.check(arguments, has: [])
      guard let address = await cluster.writerState.writer?.address else {
        throw ManagementError(.refused, "the cluster has no writer; try again")
      }
      let password: String = try await onThread(throwing: {
        try engine.engine.directories.clusterPassword(of: engine.cluster)
      })
      return ["address": "\(address.host):\(address.port)", "password": password]
    }
    hooks.operations[ManagedOperation.eventsName] = { arguments, cluster in
      guard arguments.count == 1, let time = arguments["after"].flatMap({ UInt64($0) }) else {
        throw ManagementError(.invalidArgument, "the only argument of this operation is 'after', which is a time")
      }
      return ManagedEvents(of: cluster, after: time).results
    }
  }
  static func check(_ arguments: [String: String], has required: Set<String>, mayHave optional: [String] = [])
    throws(ManagementError)
  {
    guard Set(arguments.keys).subtracting(optional) != required else { return }
    let names = required.sorted() + optional.map { "\($0) (optional)" }
    throw ManagementError(.invalidArgument, "the arguments of this operation are \(names.joined(separator: ", "))")
  }

  /// Reboots an instance on whichever host it runs.
  private func reboot(_ name: String) async throws {
    do { try await cluster.reboot(InstanceIdentifier(name)) } catch {
      guard case .notFound = error, let host = deployment.host else { throw error }
      let replies = await host.performOnOtherHosts(within: 660_000) { _ in ManagedOperation.reboot(instance: name) }
      var failure = ManagementError(.notFound, "no host has an instance '\(name)'; `borealis status` lists them")
      for (_, result) in replies {
        guard case .failure(let other) = result else { return }
        if other.code != .notFound { failure = other }
      }
      throw failure
    }
  }
}

extension ManagementOperation {
  /// Restarts an instance in its current role, on whichever host it runs.
  package static func reboot(_ instance: String) -> Self { Self("reboot", arguments: ["instance": instance]) }
}
