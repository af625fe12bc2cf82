import BorealisBackupSink
import BorealisConformance
import BorealisSystem
import Testing

/// Mistakes that the author of a sink is likely to make, each with the check and the message that must report it.
@Suite(.serialized) struct PlantedSinkBugTests {
  private func expect(_ sink: AlteredSink, fails name: String, with text: String) async throws {
    let check = try #require(BackupSinkConformance.checks.first { $0.name.hasPrefix(name) })
    let failure = await #expect(throws: ConformanceFailure.self) { try await check.run { sink } }
    #expect(failure?.reason.contains(text) == true)
  }

  @Test func aCacheKeepsDeletedObjects() async throws {
    let cache = InMemoryBackupSink()
    let sink = AlteredSink(onRead: { base, name, range in
      if let bytes = try? await base.read(name, nil) { try await cache.write(name, bytes) }
      return try await cache.read(name, range)
    })
    try await expect(sink, fails: "5 what was deleted", with: "a read of what was deleted")
  }

  @Test func aCacheRemembersAbsence() async throws {
    let absent = Guarded<[String]>([])
    let sink = AlteredSink(onRead: { base, name, range in
      if try await !base.names(name).contains(name) { absent.withLock { $0.append(name) } }
      if absent.withLock({ $0.contains(name) }) { throw BackupSinkError(.notFound, name) }
      return try await base.read(name, range)
    })
    try await expect(sink, fails: "1 what was written is read", with: "notFound")
  }

  @Test func aSinkSkipsAnObjectThatItHasWrittenBefore() async throws {
    let store = InMemoryBackupSink()
    let check = try #require(BackupSinkConformance.checks.first { $0.name.hasPrefix("9 ") })
    let failure = await #expect(throws: ConformanceFailure.self) {
      try await check.run {
        let written = Guarded<Set<String>>([])
        return AlteredSink(
          base: store,
          onWrite: { base, name, bytes in
            if written.withLock({ $0.insert(name).inserted }) { try await base.write(name, bytes) }
          })
      }
    }
    #expect(failure?.reason.contains("is not stored again") == true)
  }

  @Test func aCancelledWriteReportsSuccess() async throws {
    let sink = AlteredSink(onWrite: { if !Task.isCancelled { try await $0.write($1, $2) } })
    try await expect(sink, fails: "6 ", with: "stored nothing")
  }

  @Test func legalNamesAreHiddenAsTemporaryFiles() async throws {
    let sink = AlteredSink(onList: { try await $0.list($1, after: $2, limit: $3).filter { !$0.name.hasSuffix(".tmp") } }
    )
    try await expect(sink, fails: "7 every legal", with: "'a.tmp' is listed as []")
  }

  @Test func aRangeEndsWithItsFirstPart() async throws {
    let sink = AlteredSink(onRead: { base, name, range in
      guard let range else { return try await base.read(name, nil) }
      let part = 8 << 20
      return try await base.read(name, range.prefix(part - range.lowerBound % part))
    })
    try await expect(sink, fails: "7 every legal", with: "of a large object")
  }
}
