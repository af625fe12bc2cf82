// Starts a cluster, writes rows through its writer, and reads them from its reader.
//
//     swift run -c release Quickstart
//
// Output:
//
//     id: 1, v: tea
//     id: 2, v: milk

import Borealis

let cluster = try await Cluster.inMemory("orders")  // six storage nodes in three zones, a writer, a reader
try await cluster.writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)")
try await cluster.writer.execute("INSERT INTO t (v) VALUES ($1), ($2)", "tea", "milk")

// Every reader sees all commits that were made earlier through this cluster.
var count = 0
for try await row in cluster.reader.query("SELECT id, v FROM t ORDER BY id") {
  print(row)
  count += 1
}
await cluster.stop()
precondition(count == 2, "the reader returned \(count) rows instead of 2")
