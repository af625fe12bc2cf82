import BorealisTestSupport
import Foundation
import Testing

/// The harnesses are `borealis-lab crash` and `borealis-lab crash --sql`.
///
/// `BOREALIS_KILLS` sets the number of rounds.
@Suite("Kill -9", .serialized)
struct CrashTests {
  private let kills = environment("BOREALIS_KILLS", default: 20)

  @Test(
    "a writing process is killed repeatedly, with nodes lost too: nothing acknowledged is lost, nothing is half there"
  )
  func killNine() throws {
    let (status, text) = try crash("--times", "\(kills)", "--life", "120")
    print(text)
    #expect(status == 0, "\(text)")
    #expect(text.contains("\(kills) times kill -9"))
    #expect(!text.contains("PROBLEM"))
  }

  @Test(
    "a process that runs SQL is killed repeatedly, with nodes and disks lost too: every acknowledged transaction is there, whole"
  )
  func killNineSQL() throws {
    let (status, text) = try crash("--sql", "--times", "\(kills)", "--life", "120")
    print(text)
    #expect(status == 0, "\(text)")
    #expect(text.contains("\(kills) times kill -9"))
    #expect(!text.contains("PROBLEM"))
  }

  @Test(
    "the SQL harness sees what is done wrong: acknowledged early, made in two halves, by nodes that do not wait for their disks",
    arguments: ["early", "half", "nodes"])
  func liesAreSeen(lie: String) throws {
    let (status, text) = try crash("--sql", "--times", "200", "--life", "120", "--lie", lie)
    #expect(status == 1, "\(text)")
    #expect(text.contains("PROBLEM"))
  }

  @Test(
    "a cluster has an accident under load and is killed: it does not stand still, and loses nothing",
    arguments: ["hot-page", "lost-files", "hung-server"])
  func accident(name: String) throws { try expectSurvived(name) }

  @Test(
    "a cluster names a full disk at its start, and has lost nothing when there is room",
    .enabled(if: TemporaryDirectory.canMount, "needs the right to mount a file system"))
  func fullDisk() throws { try expectSurvived("full-disk") }

  @Test("the accident with a hot page sees nodes that make a page from all its records")
  func slowPagesAreSeen() throws {
    let (status, text) = try crash("--accident", "hot-page", "--changes", "2048", "--lie", "versions")
    #expect(status == 1, "\(text)")
    #expect(text.contains("records to serve a new reader"), "\(text)")
  }

  private func expectSurvived(_ accident: String) throws {
    let (status, text) = try crash("--accident", accident)
    print(text)
    #expect(status == 0, "\(text)")
    #expect(text.contains("\(accident), then kill -9"))
  }

  /// Runs the harness; its exit code and what it printed.
  private func crash(_ arguments: String...) throws -> (status: Int32, text: String) {
    let folder = FileManager.default.temporaryDirectory.appendingPathComponent("crash-tests-\(UUID().uuidString)")
    try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: folder) }
    let process = Process()
    process.executableURL = try tool()
    process.arguments = ["crash", "--directory", folder.path] + arguments
    let output = Pipe()
    process.standardOutput = output
    try process.run()
    let text = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    process.waitUntilExit()
    return (process.terminationStatus, text)
  }

  /// The laboratory is beside the test bundle.
  private func tool() throws -> URL {
    var folder = URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent()
    for argument in CommandLine.arguments where argument.contains(".xctest") {
      folder = URL(fileURLWithPath: argument).deletingLastPathComponent()
    }
    for _ in 0..<6 {
      let candidate = folder.appendingPathComponent("borealis-lab")
      if FileManager.default.isExecutableFile(atPath: candidate.path) { return candidate }
      folder.deleteLastPathComponent()
    }
    throw CocoaError(.fileNoSuchFile)
  }
}
