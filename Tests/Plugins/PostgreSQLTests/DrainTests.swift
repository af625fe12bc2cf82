import BorealisComputeEngine
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  @Suite struct DrainTests {
    @Test func aFailedQueryDoesNotEndTheDrain() async throws {
      try await withEngine { engine in
        let writer = try await TestWriter(engine, TestDisks())
        // The query for open transactions calls this function.
        try await writer.execute("UPDATE pg_proc SET proname = 'renamed' WHERE proname = 'pg_terminate_backend'")
        #expect(await !writer.instance.drain(timeoutMilliseconds: 200))
        await writer.terminate()
      }
    }
  }
}
