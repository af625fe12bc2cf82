import BorealisSystem

/// Locates the `borealis` program, which is started for temporary clones and for commands from the web console.
package enum ToolProgram {
  /// Whether this process is the `borealis` program, which sets this value in its `main` function.
  package static let isThisProcess = Guarded(false)

  /// The path of this process's executable if `isThisProcess` is set, or else of the `borealis` beside it or in `PATH`.
  package static var path: String {
    guard !isThisProcess.withLock({ $0 }) else { return SystemInfo.executable }
    let folders = getenv("PATH").map { String(cString: $0) }?.split(separator: ":").filter { $0.hasPrefix("/") } ?? []
    let candidates = [SystemInfo.sibling(named: "borealis")] + folders.map { $0 + "/borealis" }
    return candidates.first(where: Files.isExecutable) ?? "/usr/bin/borealis"
  }
}
