import ArgumentParser
import BorealisClusterDirectory
import BorealisConsole
import BorealisMachines
import BorealisService

/// The option with which a process serves its metrics to Prometheus for as long as it runs.
struct MetricsOption: ParsableArguments {
  /// The component whose metrics are served.
  enum Source {
    case cluster(directory: String)
    case nodes(NodeServer)
  }

  @Option(
    help: ArgumentHelp(
      """
      Serve Prometheus metrics at /metrics, without authentication. A port alone listens on 127.0.0.1. This setting is \
      not saved.
      """, valueName: "[address:]port"))
  var metrics: String?

  func validate() throws { _ = try listener() }

  private func listener() throws -> (address: String, port: UInt16)? {
    guard let metrics else { return nil }
    guard let match = metrics.wholeMatch(of: /(?:([0-9.]+):|\[([0-9a-fA-F:.]+)\]:)?([0-9]+)/),
      let port = UInt16(match.3), port > 0
    else { throw ValidationError("invalid value '\(metrics)' for --metrics: use a form such as 9187 or 10.0.0.1:9187") }
    return (String(match.1 ?? match.2 ?? "127.0.0.1"), port)
  }

  func serve(_ source: Source) async throws {
    guard let (address, port) = try listener() else { return }
    #if API
      let endpoint =
        switch source {
        case .cluster(let directory): MetricsEndpoint(clusterIn: directory)
        case .nodes(let server): MetricsEndpoint(server)
        }
      _ = try await endpoint.listen(on: address, port: port)
      LineWriter.output.add(
        "The metrics are at http://\(address.contains(":") ? "[\(address)]" : address):\(port)/metrics")
    #else
      throw ControlError(
        "this build of borealis cannot serve metrics on \(address):\(port); build it with `--traits API`")
    #endif
  }
}
