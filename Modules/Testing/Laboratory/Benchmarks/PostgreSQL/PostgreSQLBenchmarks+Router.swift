import Borealis
import BorealisControl
import BorealisRouter
import BorealisService
import Foundation

#if Router
  extension PostgreSQLBenchmarks {
    static let routerNames = ["router-select-8", "router-select-8-relay", "router-select-8-haproxy"]

    /// Compares the select-only throughput of three ways to route clients with that of a direct connection.
    ///
    /// The three ways are the router's kernel forwarding, its TCP relay in user space, and HAProxy.
    static func router(_ options: PGBenchOptions, in directory: String) throws -> [Measurement] {
      try wait {
        try await BenchCluster.with(options.interruption, in: directory, effort: options.effort) { cluster in
          let router = try await EndpointRouter.start(
            cluster.cluster, [Route(cluster.cluster.writer)], forwarding: .relay)
          do {
            let direct = cluster.clients
            let proxy = try await proxy(options, direct, directory)
            defer { proxy?.stop() }
            try await direct.prepare(scale: options.scale)
            try await direct.warmUp()
            let lines = try await routed(options, cluster, router.routes[0].address, proxy?.address)
            await router.stop()
            return lines
          } catch {
            await router.stop()
            throw error
          }
        }
      }
    }
    private static func proxy(
      _ options: PGBenchOptions, _ direct: PGBench, _ directory: String
    ) async throws -> HAProxy? {
      guard options.wants(routerNames[2]) else { return nil }
      guard let program = HAProxy.find() else {
        printToStderr("note: HAProxy is not installed; install it with `\(HAProxy.installLine)`")
        return nil
      }
      return try await HAProxy(program, to: direct.address, in: directory + "/haproxy")
    }
    /// The network paths that are compared.
    private enum NetworkPath { case kernel, direct, relay, proxy }

    private static func routed(
      _ options: PGBenchOptions, _ bench: BenchCluster, _ relay: EngineAddress, _ proxy: EngineAddress?
    ) async throws -> [Measurement] {
      var sums: [NetworkPath: Double] = [:]
      var refusal: String?
      var forwarding: EndpointRouter?
      do throws(RouterError) {
        forwarding = try await EndpointRouter.start(
          bench.cluster, [Route(bench.cluster.writer)], forwarding: .kernel)
      } catch { refusal = "\(error)" }
      let addresses: [(NetworkPath, EngineAddress)] = [
        (.kernel, forwarding?.routes[0].address), (.direct, bench.clients.address), (.relay, relay), (.proxy, proxy),
      ].compactMap { path, address in address.map { (path, $0) } }
      // The paths take turns in short runs, in a different order each round. Changes in the machine's speed and the
      // aftereffects of the preceding run then affect all paths equally.
      let seconds = options.effort(3)
      let rounds = options.effort(max(4, options.seconds / seconds))
      let result: Result<Void, any Error>
      do {
        for round in 0..<rounds {
          let turned = addresses[(round / 2 % addresses.count)...] + addresses[..<(round / 2 % addresses.count)]
          for (path, address) in round % 2 == 0 ? Array(turned) : turned.reversed() {
            sums[path, default: 0] +=
              try await bench.clients.on(address).run(.select, clients: 8, .seconds(seconds)).tps / Double(rounds)
          }
        }
        result = .success(())
      } catch { result = .failure(error) }
      await forwarding?.stop()
      try result.get()
      let direct = sums[.direct] ?? 1
      func line(_ name: String, _ path: NetworkPath, _ target: String?, _ note: String) -> Measurement? {
        guard options.wants(name), let value = sums[path] else { return nil }
        return Measurement(
          name: name, value: value, unit: "tps", peer: direct, ratio: value / direct, target: target,
          note: "peer: a direct connection to the writer; \(note)")
      }
      if let refusal { printToStderr("note: \(refusal)") }
      return [
        sums[.kernel] == nil
          ? line(routerNames[0], .relay, "ratio > 0.95", "through the relay, because kernel forwarding is unavailable")
          : line(routerNames[0], .kernel, "ratio > 0.95", "with kernel forwarding"),
        line(routerNames[1], .relay, nil, "through the relay"),
        line(routerNames[2], .proxy, nil, "through HAProxy, mode tcp"),
      ].compactMap { $0 }
    }
  }
#endif
