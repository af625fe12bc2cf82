// The demo that `make demo` runs. A cluster in files serves SQL while it loses a storage node, a zone and its writer.
//
//     swift run -c release ClusterDemo
//
// It shows a live view of the cluster, the timeline of each failover and the commit latency over time. At the end it
// verifies that every acknowledged order is present exactly once.
//
// The demo is a separate program, so that the quick start builds only what it needs. Its code is in
// Modules/Testing/Demo.

import BorealisDemo

let isIntact = try await ClusterDemo().run()
precondition(isIntact, "an acknowledged order is missing; see the output above")
