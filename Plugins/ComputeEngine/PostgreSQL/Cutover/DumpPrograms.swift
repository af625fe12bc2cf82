import BorealisSystem
import Synchronization

/// The `pg_dump` and `pg_restore` that fit two servers; all calls block.
struct DumpPrograms {
  private let directory: String
  private let checkSignals: () throws -> Void

  /// Finds the newest programs that can read the source, and whose output the target understands.
  ///
  /// - Parameter checkSignals: Throws if a running program should be ended.
  init(source: Int, target: Int, checkSignals: @escaping () throws -> Void) throws {
    guard source <= target else {
      throw CutoverError(
        "the source has version \(source), and the target \(target); use a target of \(source) or later")
    }
    var best: (directory: String, version: Int)?
    for place in PostgreSQLInstallation.places
    where ["pg_dump", "pg_restore"].allSatisfy({ SystemFiles.isExecutable("\(place)/\($0)") }) {
      let said: [String] = (try? Self.run("\(place)/pg_dump", ["--version"], checkSignals)) ?? []
      let word: Substring? = said.last?.split(separator: " ").first { $0.first?.isNumber == true }
      guard let version = word.flatMap({ Int($0.prefix(while: \.isNumber)) }) else { continue }
      if (source...target).contains(version), version > best?.version ?? 0 { best = (place, version) }
    }
    guard let best else {
      throw CutoverError(
        "no pg_dump and pg_restore of version \(target) were found; run 'apt-get install postgresql-client-\(target)', "
          + "or put their directory on the PATH")
    }
    (directory, self.checkSignals) = (best.directory, checkSignals)
  }

  /// Runs one of the two programs, and returns its output.
  @discardableResult
  func run(_ name: String, _ arguments: [String]) throws -> [String] {
    try Self.run("\(directory)/\(name)", arguments, checkSignals)
  }
  private static func run(_ path: String, _ arguments: [String], _ checkSignals: () throws -> Void) throws -> [String] {
    let lines: Mutex<[String]> = Mutex([])
    let program: Program = Program.inheriting(path, arguments)
    let child = try ChildProcess(
      program, failing: SystemError.self, onLine: { line in lines.withLock { $0.append(line) } })
    while child.waitForEnd(milliseconds: 100) == nil {
      do { try checkSignals() } catch {
        // On this signal, the programs also end their workers and cancel their statements.
        child.signal(SIGTERM)
        _ = child.waitForEnd(milliseconds: 10_000)
        throw error
      }
    }
    // The end of the output can follow that of the process.
    let ending: ChildProcess.Ending? = child.waitForEnd(milliseconds: 60_000)
    let said: [String] = lines.withLock { $0 }
    guard ending == .exited(0) else {
      throw CutoverError((["\(program.name) has failed:"] + said.prefix(20)).joined(separator: "\n    "))
    }
    return said
  }
}
