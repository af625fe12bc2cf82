import BorealisSystem
import CBorealisTCP

extension TCPAddress {
  /// Tests whether the address accepts a TCP connection, and returns the error, or nil if it does.
  ///
  /// It sends no data, and blocks for up to two seconds for each IP address of the host.
  package func connectionProblem() -> String? {
    do throws(TCPError) { close(try open(listening: false, .insecure)) } catch { return error.description }
    return nil
  }
}
