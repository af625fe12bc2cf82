import Borealis
import BorealisSystem
package import BorealisTCP

extension ProcessStatus {
  /// Connects to the Region at an address, and returns the release that it runs; blocks for ten seconds at most.
  ///
  /// A Region of release 0.2.0 does not list the releases of the others, so a rolling upgrade has to ask each Region
  /// directly.
  package static func release(ofRegionAt written: String, cluster: String, security: TCPOptions.Security)
    throws(MachinesError) -> String
  {
    struct Report: Decodable { var process: ProcessReport? }
    let address: TCPAddress
    do throws(TCPError) { address = try TCPAddress(written) } catch { throw MachinesError(error) }
    let (endpoint, found) = (try RPCEndpoint(cluster: cluster, security, listening: nil), Guarded<String?>(nil))
    defer { endpoint.close() }
    endpoint.listen(to: .regionReport) { (_, report: Report) in
      found.withLock { $0 = report.process?.release ?? FormatLevel.firstRelease }
    }
    endpoint.transport.dial(address)
    for _ in 0..<500 {
      if let release = found.withLock({ $0 }) { return release }
      ThreadSignal().wait(milliseconds: 20)
    }
    throw MachinesError(
      .network,
      endpoint.transport.connectionError(with: address)?.description ?? "\(address): the Region does not respond")
  }
}
