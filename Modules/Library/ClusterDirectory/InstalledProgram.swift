import BorealisSystem
import Foundation

/// Returns the path of an installed program.
package func installedProgram(_ name: String) throws(ControlError) -> String {
  let folders = ["/usr/bin", "/bin"] + (ProcessInfo.processInfo.environment["PATH"] ?? "").components(separatedBy: ":")
  guard let path = folders.filter({ $0.hasPrefix("/") }).map({ "\($0)/\(name)" }).first(where: Files.isExecutable)
  else { throw ControlError("the program \(name) is not installed; install it, and run the command again") }
  return path
}
