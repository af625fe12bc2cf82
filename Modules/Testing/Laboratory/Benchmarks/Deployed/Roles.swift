import BorealisSystem
import Foundation

/// The processes of a deployment, whose CPU time is reported separately.
struct Roles: Sendable {
  static let names = ["postgresql", "writer-process", "writer-machine", "node-1", "node-2", "node-3"].map {
    "cpu-" + $0
  }

  /// The primary's main process, or the `borealis up` process that is the parent of the writer's server.
  let writer: pid_t
  let isCluster: Bool
  /// The storage node processes, or the main processes of the replicas.
  let nodes: [pid_t]

  /// Runs transactions, and also returns the CPU time that each role has used for one of them.
  func measure(_ prefix: String, _ body: () async throws -> SustainedComparison.Run) async throws
    -> (run: SustainedComparison.Run, cpu: [SustainedComparison.Figure])
  {
    let before = try await onThread(throwing: { try ticks() })
    let run = try await body()
    let after = try await onThread(throwing: { try ticks() })
    let factor = 1e6 / Double(sysconf(Int32(_SC_CLK_TCK))) / run.count
    let cpu = zip(Self.names, zip(before, after)).compactMap { name, pair -> SustainedComparison.Figure? in
      guard let old = pair.0, let new = pair.1 else { return nil }
      return SustainedComparison.Figure(prefix + name, (new - old) * factor, "us")
    }
    return (run, cpu)
  }
  /// Returns the clock ticks in the order of `names`, with nil for the writer process of a peer.
  private func ticks() throws -> [Double?] {
    let machine = try Self.ticks(ofTree: writer)
    let own = isCluster ? Double(ProcessTree.processorTicks(of: writer)) : nil
    return try [machine - (own ?? 0), own, machine] + nodes.map { try Self.ticks(ofTree: $0) }
  }
  private static func ticks(ofTree root: pid_t) throws -> Double {
    // The time of a process moves to its parent when it is reaped, so a reading during which one is reaped is repeated.
    for _ in 0..<100 {
      let paths = ([root] + ProcessTree.descendants(of: root)).map { "/proc/\($0)/stat" }
      let all = paths.compactMap { Files.text(of: $0).flatMap(ticks(inStatus:)) }
      if all.count == paths.count, paths.allSatisfy(Files.exists) { return all.reduce(0, +) }
    }
    throw BenchError("could not read the CPU time of process \(root), which may have exited during the benchmark")
  }
  /// Returns the ticks of a process and its reaped children, which are the fields 14 to 17 of `/proc/PID/stat`.
  static func ticks(inStatus text: String) -> Double? {
    let fields = text.split(separator: ")").last?.split(separator: " ") ?? []
    return fields.count < 15 ? nil : fields[11...14].compactMap { Double($0) }.reduce(0, +)
  }
}
