import Borealis
import BorealisClusterDirectory
import BorealisControl
import Foundation
import Testing

@Suite("A control socket that is deleted", .timeLimit(.minutes(2)))
struct DeletedSocketTests {
  @Test("is made anew, so that the cluster can be reached again")
  func madeAnew() async throws {
    let directory = FileManager.default.temporaryDirectory.appendingPathComponent("b-\(UUID().uuidString)").path
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let cluster = try await Cluster.inMemory("socket", readers: 0)
    let server = try ControlServer(ManagementService(cluster), directory: directory)
    try FileManager.default.removeItem(atPath: ClusterDirectory.socketPath(in: directory))
    func isMade() -> Bool {
      cluster.recentEvents.contains {
        $0.description.contains("control.sock was missing or damaged and has been recreated")
      }
    }
    while !isMade() { try await Task.sleep(for: .milliseconds(20)) }
    #expect(ControlClient.isRunning(directory))
    server.stop()
    #expect(!FileManager.default.fileExists(atPath: ClusterDirectory.socketPath(in: directory)))
    await cluster.stop()
  }
}
