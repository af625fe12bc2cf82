import Borealis
import BorealisSystem
import BorealisTestSupport
import Testing

@Suite("Callbacks that are read often") struct CallbackTests {
  @Test func measuringTheDisksDoesNotDeepenTheStack() throws {
    let directory = try TemporaryDirectory()
    let fleet = try StorageFleet.files(at: directory.path)
    defer { fleet.stop() }
    // The size that this function reports is the position of its own stack frame.
    fleet.diskSize.current = { _ in
      var local = 0
      return withUnsafeMutablePointer(to: &local) { UInt64(UInt(bitPattern: $0)) }
    }
    let positions = try (0..<200).map { _ in try #require(fleet.measureDisks()[fleet.topology[0].node]?.total) }
    #expect(positions.first == positions.last)
  }
}
