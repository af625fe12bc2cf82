#if API
  import Borealis
  import BorealisClusterDirectory
  import BorealisControl
  import BorealisLifecycle
  import BorealisService
  import BorealisSystem

  /// The console of a cluster's directory, whose actions are `borealis` commands.
  ///
  /// The clusters that it creates are placed beside that directory, and are listed until the console ends.
  final class DirectoryBackend: ConsoleBackend {
    private let parent: String
    private let directories: Guarded<[String]>

    init(_ directory: String) { (parent, directories) = (Files.parent(of: directory), Guarded([directory])) }

    var clusters: [MonitoredCluster] {
      directories.withLock { $0 }.filter { Files.exists(ClusterFile.path(in: $0)) }.map(MonitoredCluster.init(in:))
    }
    var engines: [String] { EngineKind.all.map(\.name) }

    func events(of cluster: MonitoredCluster) throws -> [ConsoleEvent] {
      // A stopped cluster has no events, because they are kept only in memory.
      guard ControlClient.isRunning(cluster.directory) else { return [] }
      let client = try ControlClient(directory: cluster.directory, duringStart: true)
      if try ClusterFile.load(from: cluster.directory)?.host != nil,
        let all = (try? client.perform(MergedEvents.request(after: [:]))).flatMap(MergedEvents.init)
      {
        return all.entries.map { ConsoleEvent(time: $0.time, kind: $0.level, text: "\($0.host): \($0.text)") }
      }
      var events: [ConsoleEvent] = []
      try client.ask(ControlRequest("events", ["follow": "no"]), within: ControlClient.timeoutSeconds) { reply in
        if case .event(let time, let level, let text) = reply {
          events.append(ConsoleEvent(time: time, kind: level, text: text))
        }
      }
      return events
    }

    func creation(_ request: ConsoleRequest) throws -> [ConsoleStep] {
      let (name, directory) = try newCluster(request)
      let engine = try EngineKind.named(request.engine ?? "").name
      return [start(directory, ["--name", name, "--engine", engine, "--readers", "\(request.readers ?? 1)"])]
    }

    func steps(of action: ConsoleRequest.Action, _ request: ConsoleRequest, on cluster: MonitoredCluster) throws
      -> [ConsoleStep]
    {
      let directory = cluster.directory
      func point() throws -> String {
        try request.snapshot == nil ? request.timestamp() : "snapshot:" + request.word(\.snapshot, "a snapshot")
      }
      switch action {
      case .create, .delete: throw ControlError("To delete this cluster, stop it and remove \(directory).")
      case .restoreSnapshot, .deleteSnapshot: return []
      case .start: return [start(directory, ["--existing"])]
      case .stop: return [.tool("down", directory)]
      case .failover:
        return [
          .tool(["failover", directory] + (request.instance == nil ? [] : [try request.word(\.instance, "a reader")]))
        ]
      case .addReader: return [.tool("add-reader", directory, "--name", try request.word(\.name, "a name"))]
      case .removeInstance: return [.tool("remove", directory, try request.word(\.instance, "an instance"))]
      case .reboot: return [.tool("reboot", directory, try request.word(\.instance, "an instance"))]
      case .set: return [.tool("set", directory, "\(try request.word(\.name, "a setting"))=\(request.value ?? "")")]
      case .killWriter, .loseZone, .restoreZone: return [try .drill(action, request, in: directory)]
      case .snapshot: return [.tool("snapshot", "create", directory, try request.word(\.name, "a name"))]
      case .backtrack: return [.tool("backtrack", directory, "--to", try point(), "--yes")]
      case .switchover: return [.tool("global", "switchover", directory, try request.word(\.target, "a Region"))]
      case .restore, .clone:
        let (name, new) = try newCluster(request)
        return [
          .tool(action.rawValue, directory, new, "--to", try point(), "--name", name), start(new, ["--existing"]),
        ]
      }
    }

    private func newCluster(_ request: ConsoleRequest) throws -> (name: String, directory: String) {
      let name = try request.word(\.name, "a name")
      if let problem = IdentifierRules.problem(of: name) { throw ControlError("The name \(problem).") }
      let directory = "\(parent == "/" ? "" : parent)/\(name)"
      guard !Files.exists(directory) else { throw ControlError("\(directory) already exists; choose another name.") }
      return (name, directory)
    }

    /// Returns a step that starts a cluster in the background, where it keeps running when the console ends.
    private func start(_ directory: String, _ options: [String]) -> ConsoleStep {
      ConsoleStep(command: ConsoleStep.line(["borealis", "up", directory] + options) + " &") { [self] in
        directories.withLock { if !$0.contains(directory) { $0.append(directory) } }
        try await onThread(throwing: {
          guard !ControlClient.isRunning(directory) else { throw ControlError("The cluster is already running.") }
          if !Files.exists(directory) { try Files.makeDirectory(directory, mode: 0o755) }
          try ClusterProcess(directory: directory).start(program: ToolProgram.path, options: options) { true }
        })
        return "The cluster in \(directory) is running. Its output is in up.log."
      }
    }
  }
#endif
