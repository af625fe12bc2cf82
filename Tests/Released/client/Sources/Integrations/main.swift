// Uses the integrations that the manual describes and that no example imports.
import Borealis
import BorealisFoundation
import BorealisGRDB
import BorealisObservability
import BorealisServiceLifecycle
import Foundation
import GRDB
import Logging
import ServiceLifecycle

struct Order: Decodable {
  var id: UUID
}

/// A service that uses its cluster once, and then ends its group.
struct Shop: Service {
  let cluster: Cluster

  func run() async throws {
    let id = UUID()
    try await cluster.writer.execute("CREATE TABLE orders (id TEXT)")
    try await cluster.writer.execute("INSERT INTO orders VALUES ($1)", id)
    let orders = try await cluster.writer.rows("SELECT id FROM orders").map { try $0.decode(Order.self) }
    precondition(orders.map(\.id) == [id], "the UUID has changed")

    let queue = try DatabaseQueue(borealis: cluster.writer.vfs!, "/main.db")
    let count = try await queue.read { try Int.fetchOne($0, sql: "SELECT count(*) FROM orders") }
    precondition(count == 1, "GRDB does not see the row")
    try queue.close()
  }
}

let cluster = try await Cluster.inMemory("shop")
let logger = Logger(label: "shop")
let logging = Task { await cluster.log(to: logger) }
let services: [ServiceGroupConfiguration.ServiceConfiguration] = [
  .init(service: ClusterService(cluster)),
  .init(service: Shop(cluster: cluster), successTerminationBehavior: .gracefullyShutdownGroup),
]
try await ServiceGroup(configuration: .init(services: services, logger: logger)).run()
await logging.value
print("The integrations work.")
