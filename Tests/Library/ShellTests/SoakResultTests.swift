import Foundation
import Testing

@testable import BorealisLaboratory

/// What `borealis soak` tells of memory.
@Suite struct SoakResultTests {
  private func result(servers: [Double]) -> SoakResult {
    let samples = servers.map { SoakResult.Sample(at: 1, rate: 100, memory: 700, servers: $0, disk: 3000, logs: 1000) }
    return SoakResult(
      settings: Soak.Settings(minutes: 1, clients: 1, accounts: 10, seed: 1), began: Date(), samples: samples)
  }
  @Test func theMemoryOfServersIsALineOfItsOwn() {
    let result = result(servers: [100, 200, 300, 400])
    #expect(result.markdown.contains("| Memory of the PostgreSQL servers, second and last quarter | 200 and 400 MiB |"))
    #expect(result.picture.contains("memory of the PostgreSQL servers, MiB"))
  }
  @Test func memoryThatTheSystemDoesNotTellIsNotZero() {
    let result = result(servers: [0, 0, 0, 0])
    #expect(result.markdown.contains("| Memory of the PostgreSQL servers, second and last quarter | not available |"))
    #expect(result.picture.contains("memory of the PostgreSQL servers, not available"))
  }
  #if os(Linux)
    /// PostgreSQL's backends are children of its first process.
    @Test func theMemoryOfAChildAndOfItsChildCounts() throws {
      let shell = Process()
      shell.executableURL = URL(filePath: "/bin/sh")
      shell.arguments = ["-c", "sleep 60 & wait"]
      // Whoever runs the tests waits until nobody has their output open any more.
      shell.standardOutput = FileHandle.nullDevice
      shell.standardError = FileHandle.nullDevice
      try shell.run()
      defer {
        for process in processes(below: shell.processIdentifier) + [shell.processIdentifier] { kill(process, SIGKILL) }
      }
      // It holds its thread meanwhile: others in this process may keep it from getting one again for minutes.
      let deadline = ContinuousClock.now + .seconds(60)
      var isSeen = false
      while !isSeen, ContinuousClock.now < deadline {
        let below = processes(below: shell.processIdentifier)
        isSeen = !below.isEmpty && Set(below).isSubset(of: processes(below: getpid()))
        if !isSeen { usleep(10_000) }
      }
      #expect(isSeen)
      #expect(residentBytesOfChildren() > 0)
    }
  #endif
}
