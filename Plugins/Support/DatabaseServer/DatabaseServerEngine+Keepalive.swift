import BorealisComputeEngine
import BorealisKeepalive
import BorealisSystem

extension DatabaseServerEngine {
  /// The times for the peers of this host; in a service, the gateways apply the parameters to the real clients.
  package var keepalive: Keepalive {
    access.current.isBehindGateways ? .betweenMachines : Keepalive(parameters: parameters.current)
  }

  /// Ends the sessions whose clients vanish while `server` sends to them, which its keepalive probes cannot detect.
  ///
  /// `endSession` receives the client's address as `host:port`, and may block.
  package func monitorClients<Server: RunningServer>(
    of server: Server, endSession: @escaping @Sendable (Server, String) throws -> Void
  ) {
    let address = server.address
    guard !address.host.hasPrefix("127.") else { return }
    _ = WorkerThread("client monitor") { [weak server] in
      while server?.isRunning == true {
        for connection in SendingConnection.all(onPort: address.port, isIPv6: address.host.contains(":"))
        where keepalive.hasVanished(connection.state) {
          // After a failure, the next round finds the connection again.
          if let server { try? endSession(server, connection.peer) }
        }
        ThreadSignal().wait(milliseconds: 2000)
      }
    }
  }
}
