import BorealisSystem
import CBorealisTCP

extension TCPAddress {
  /// Connects and disconnects without sending anything, and returns why that failed; blocks for about two seconds.
  package func connectionProblem() -> String? {
    do throws(TCPError) { close(try open(listening: false, .insecure)) } catch { return error.description }
    return nil
  }
}
