#if API
  import Borealis
  import BorealisClusterDirectory
  import BorealisService
  import BorealisSystem

  /// What differs between the console of a service and that of a cluster's directory; all calls block.
  protocol ConsoleBackend: Sendable {
    var clusters: [MonitoredCluster] { get }
    /// The engines of which clusters can be created.
    var engines: [String] { get }
    /// Returns the recent events of a cluster, the oldest first.
    func events(of cluster: MonitoredCluster) throws -> [ConsoleEvent]
    func creation(_ request: ConsoleRequest) throws -> [ConsoleStep]
    func steps(of action: ConsoleRequest.Action, _ request: ConsoleRequest, on cluster: MonitoredCluster) throws
      -> [ConsoleStep]
  }

  struct ConsoleEvent: Encodable, Sendable {
    /// Nanoseconds since the Unix epoch.
    let time: UInt64
    /// The level or the category.
    let kind: String
    let text: String
  }

  /// A command, as the console shows it and as it runs it.
  struct ConsoleStep: Sendable {
    private static let timeoutMilliseconds: UInt64 = 120_000

    let command: String
    /// Returns what the command has printed.
    let run: @Sendable () async throws -> String

    /// Returns the text of a command for a shell.
    static func line(_ words: [String]) -> String { words.map { ShellWord.quoted($0) }.joined(separator: " ") }

    /// Returns a step that runs this program.
    static func tool(_ arguments: String...) -> ConsoleStep { tool(arguments) }
    static func tool(_ arguments: [String]) -> ConsoleStep {
      let program = Program.inheriting(ToolProgram.path, arguments)
      return ConsoleStep(command: line(["borealis"] + arguments)) {
        try await onThread(throwing: {
          try ChildProcess.run(program, milliseconds: timeoutMilliseconds, failing: SystemError.self).joined(
            separator: "\n")
        })
      }
    }

    /// Returns the failure drill that an action stands for, which is the same command for all clusters.
    static func drill(_ action: ConsoleRequest.Action, _ request: ConsoleRequest, in directory: String) throws
      -> ConsoleStep
    {
      guard action != .killWriter else { return tool("chaos", directory, "kill-writer") }
      return tool(
        "chaos", directory, action == .loseZone ? "zone-down" : "zone-up", try request.word(\.target, "a zone"))
    }
  }
#endif
