import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisSystem

// The handlers of `ManagedOperation`.
extension DefinitionService {
  func addManagedOperations(to hooks: inout ManagementService.Hooks, _ passwords: PasswordService?) {
    guard let engine, let passwords, engine.network != nil else { return }
    hooks.operations[ManagedOperation.settingsName] = { [self, onChange = hooks.onChange] arguments, _ in
      try Self.check(arguments, has: ["backupDays", "storageTier"], mayHave: ["readerScaling"])
      try await inTurn { [self] in try await changeSettings(arguments) }
      try await onChange()
      return [:]
    }
    hooks.operations[ManagedOperation.masterUserName] = { [self] arguments, _ in
      try Self.check(arguments, has: ["name"], mayHave: ["password", "database", "overlap"])
      try Self.check(password: arguments["password"])
      // The rotation was already accepted, so a server that cannot have two passwords gets only the new one.
      let canOverlap = await onThread { engine.adapter.whyLoginsCannotBeChecked(engine) == nil }
      let name = arguments["name"] ?? ""
      let overlap = canOverlap ? arguments["overlap"].map { Int(UInt16($0) ?? 0) } ?? 0 : 0
      try await inTurn { [cluster] in
        let isRotated = await passwords.rotation != nil || overlap > 0
        let user = MasterUser(
          name: name, password: isRotated ? nil : arguments["password"], database: arguments["database"])
        try await engine.adapter.setUp(user, engine, in: cluster)
        if isRotated, let password = arguments["password"] {
          try await passwords.set(password, of: name, overlap: overlap)
        }
      }
      return [:]
    }
    hooks.operations[ManagedOperation.rebootName] = { arguments, cluster in
      try Self.check(arguments, has: ["instance"])
      try await cluster.reboot(InstanceIdentifier(arguments["instance"] ?? ""))
      return [:]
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

  private func changeSettings(_ arguments: [String: String]) async throws {
    let before = state.withLock { $0.inEffect } ?? store.started
    let days = arguments["backupDays"].flatMap { Int($0) } ?? 0
    let change: @Sendable (inout ClusterFile) -> Void = { file in
      (file.readerScaling, file.backupDays) = (arguments["readerScaling"], days)
      file.storageTier = arguments["storageTier"]
    }
    var file = before
    change(&file)
    let configuration: ClusterConfiguration
    do {
      guard (1...35).contains(days) else { throw ControlError("the backup retention period must be 1 to 35 days") }
      configuration = try file.configuration(in: store.directory, engine: engine?.engine)
      try configuration.validate()
    } catch { throw ManagementError(.invalidArgument, "\(error)") }
    try await onThread(throwing: { [self, file] in
      try applying.withLock { _ in
        try keeper.edit(change)
        state.withLock { $0.inEffect = file }
      }
    })
    await cluster.setStorage(backupWindow: .days(days), tier: configuration.storage.tier)
    // An unchanged scaler keeps its measurements and cooldowns.
    guard file.readerScaling != before.readerScaling || file.readerScaling == nil else { return }
    try await cluster.setReaderScaling(configuration.readerScaling)
  }
}
