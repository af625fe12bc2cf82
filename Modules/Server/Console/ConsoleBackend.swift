#if API
  import Borealis
  import BorealisClusterDirectory
  import BorealisService
  import BorealisSystem

  /// The part of the console that differs between the API service and a single cluster directory; all calls block.
  protocol ConsoleBackend: Sendable {
    var clusters: [MonitoredCluster] { get }
    /// The engines that are available for new clusters.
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
    /// The log level of a cluster's event, or the RDS category of an event of the API service.
    let kind: String
    let text: String
  }

  /// One step of a console action, with the equivalent shell command that is shown to the user.
  struct ConsoleStep: Sendable {
    private static let timeoutMilliseconds: UInt64 = 120_000

    let command: String
    /// Performs the step, and returns its output.
    let run: @Sendable () async throws -> String

    /// Returns the text of a command for a shell.
    static func line(_ words: [String]) -> String { words.map { ShellWord.quoted($0) }.joined(separator: " ") }

    /// Returns a step that runs `borealis` with the given arguments.
    static func tool(_ arguments: String...) -> ConsoleStep { tool(arguments) }
    static func tool(_ arguments: [String]) -> ConsoleStep {
      let program = Program.inheriting(ToolProgram.path, arguments)
      // A backtrack first reads all changed pages, and the cluster would continue it after the command was killed.
      let timeout: UInt64 = arguments.first == "backtrack" ? 86_400_000 : timeoutMilliseconds
      return ConsoleStep(command: line(["borealis"] + arguments)) {
        try await onThread(throwing: {
          try ChildProcess.run(program, milliseconds: timeout, failing: SystemError.self).joined(separator: "\n")
        })
      }
    }

    /// Returns the `borealis chaos` step for an action that kills the writer, or stops or restarts a zone.
    static func drill(_ action: ConsoleRequest.Action, _ request: ConsoleRequest, in directory: String) throws
      -> ConsoleStep
    {
      guard action != .killWriter else { return tool("chaos", directory, "kill-writer") }
      return tool(
        "chaos", directory, action == .loseZone ? "zone-down" : "zone-up", try request.word(\.target, "a zone"))
    }
  }
#endif
