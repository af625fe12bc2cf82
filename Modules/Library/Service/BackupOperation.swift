import Borealis

/// The management operations behind `borealis backups repair` and `borealis backups base`.
package enum BackupOperation {
  /// Repairs the recorded damage of the backup from the volume.
  package static let repair = ManagementOperation("repair-backup", runsOnWriterHost: true)
  /// Writes a base backup.
  package static func base(isFull: Bool) -> ManagementOperation {
    ManagementOperation("write-base-backup", arguments: ["full": "\(isFull)"], runsOnWriterHost: true)
  }

  static func serve(with hooks: inout ManagementService.Hooks) {
    hooks.operations[repair.name] = { arguments, cluster in
      try DefinitionService.check(arguments, has: [])
      try await cluster.repairBackup()
      return [:]
    }
    hooks.operations[base(isFull: false).name] = { arguments, cluster in
      try DefinitionService.check(arguments, has: [], mayHave: ["full"])
      guard let isFull = Bool(arguments["full"] ?? "false") else {
        throw ManagementError(.invalidArgument, "the argument 'full' must be true or false")
      }
      try await cluster.writeBaseBackup(isFull: isFull)
      return [:]
    }
  }
}
