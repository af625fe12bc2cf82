import BorealisSystem

extension Program {
  /// Returns etcd with the variables of `borealis join`, named as the installed version expects; blocks.
  ///
  /// etcd 3.7 ignores the experimental name of one option, and 3.6 refuses both names together. The unit
  /// `borealis-etcd@` does the same.
  package static func etcd(at path: String, variables: [String]) -> Program {
    let lines: Guarded<[String]> = Guarded([])
    // If the program cannot run, its real start reports that.
    let process = try? ChildProcess(
      Program(path: path, arguments: ["--version"]), failing: SystemError.self,
      onLine: { line in lines.withLock { $0.append(line) } })
    _ = waitUntil(seconds: process == nil ? 0 : 10) { lines.withLock { !$0.isEmpty } }
    let isOld: Bool = lines.withLock { $0.first }?.contains(/Version: 3\.[0-5]\./) ?? true
    let renamed: [String] = variables.map { $0.replacing("ETCD_EXPERIMENTAL_PEER_SKIP_", with: "ETCD_PEER_SKIP_") }
    return Program(path: path, arguments: [], environment: isOld ? variables : renamed)
  }
}
