import Borealis
import BorealisFoundation
import BorealisMount
import BorealisPostgreSQL
import Foundation

private struct Order: Decodable, Equatable {
  var id: UUID
  var note: Data
}

/// Foundation's values go in as parameters, and come back in a decoded row.
func foundation() async throws {
  let order = Order(id: UUID(), note: Data([0, 1, 255]))
  let cluster = try await Cluster.inMemory("orders")
  try await cluster.writer.execute("CREATE TABLE orders (id TEXT, note BLOB)")
  try await cluster.writer.execute("INSERT INTO orders VALUES ($1, $2)", order.id, order.note)
  let found = try await cluster.writer.rows("SELECT id, note FROM orders").map { try $0.decode(Order.self) }
  await cluster.stop()
  try demand(found == [order], "a row comes back as it went in")
}

/// The engine and its mounter are linked, and find the machine's PostgreSQL; no server is started.
func postgreSQL(_ directory: String) throws {
  let engine = try PostgreSQLEngine(at: directory + "/servers", mounter: FUSEMounter())
  try demand(engine.name == "postgresql", "the engine has its name")
}
