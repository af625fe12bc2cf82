import Borealis
import BorealisInstanceHost
import Testing

@testable import BorealisCluster

@Suite struct WithdrawnOrderTests {
  @Test("a reader that waits for its writer gives up when its order is withdrawn")
  func waitingReader() async throws {
    let cluster = try await Cluster.start(ClusterConfiguration("orders") { Storage(.inMemory) })
    let (volume, member) = (try #require(cluster.openedVolume), try #require(await cluster.members.first))
    let order = await cluster.order(member, to: .follow(volume.epoch, upTo: .max, writer: nil))
    let withdrawal = Task {
      while (try? await Task.sleep(for: .milliseconds(20))) != nil { cluster.host.withdraw(order: order.number) }
    }
    let error = await #expect(throws: InstanceError.self) { try await cluster.host.start(order) }
    withdrawal.cancel()
    if case .withdrawn = error {} else { Issue.record("the reader ended with \(String(describing: error))") }
    await cluster.stop()
  }
}
