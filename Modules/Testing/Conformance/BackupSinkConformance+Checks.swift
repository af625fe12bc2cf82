import BorealisBackupSink
import BorealisSystem
import Synchronization

extension SinkTrial {
  // MARK: Writing

  private static let sizes = [0, 1, 4096, 70_001, 1_300_000]

  func writtenIsShown() async throws {
    let before = try await names()
    try demand(before.isEmpty, "the store should be empty, and lists \(before)")
    for size in Self.sizes {
      // A sink must not remember that the object was absent.
      _ = try? await sink.read("v/log/\(size)", nil)
      try await sink.write("v/log/\(size)", bytes("\(size)", size))
      try await demandObject("v/log/\(size)", bytes("\(size)", size))
    }
  }

  func writtenSurvives() async throws {
    for size in Self.sizes { try await sink.write("v/log/\(size)", bytes("\(size)", size)) }
    let next = try await reopened()
    for size in Self.sizes { try await next.demandObject("v/log/\(size)", bytes("\(size)", size)) }
  }

  func objectsAreWhole() async throws {
    for name in ["a", "b/c", "b/d"] {
      let whole = bytes(name, 2 << 20)
      let isWritten = Atomic(false)
      async let writing: Void = {
        defer { isWritten.store(true, ordering: .relaxed) }
        try await sink.write(name, whole)
      }()
      while !isWritten.load(ordering: .relaxed) {
        for object in try await sink.list("", after: nil, limit: 10) {
          try demand(object.size == whole.count, "\(object) is listed while \(whole.count) bytes are being written")
        }
        do {
          let read = try await sink.read(name, nil)
          try demand(bytesAreEqual(read, whole), "\(read.count) bytes were read of \(whole.count) being written")
        } catch let error as BackupSinkError where error.code == .notFound {}
        try await Task.sleep(for: .microseconds(200))
      }
      try await writing
    }
  }

  func writesRepeat() async throws {
    let same = bytes("same", 100_000)
    for _ in 0..<2 { try await sink.write("v/again", same) }
    try await each(Array(0..<8)) { _ in try await sink.write("v/at-once", same) }
    let next = try await reopened()
    try await next.sink.write("v/again", same)
    for name in ["v/again", "v/at-once"] { try await next.demandObject(name, same) }
    let all = try await next.names()
    try demand(all == ["v/again", "v/at-once"], "two names were written, and \(all) are listed")
  }

  func otherBytesDoNotMix() async throws {
    let (first, second) = (bytes("first", 5000), bytes("second", 3000))
    try await sink.write("one", first)
    do { try await sink.write("one", second) } catch {
      try demand(error.code == .exists, "other bytes should be taken or be exists, and are: \(error)")
      return try await demandObject("one", first)
    }
    let read = try await sink.read("one", nil)
    try demand(read == first || read == second, "after two writes the object is neither of them")
  }

  func cancelledWritesRepeat() async throws {
    let delays: [Duration?] = [nil, .zero, .milliseconds(1), .milliseconds(5), .milliseconds(20)]
    for (index, delay) in delays.enumerated() {
      let (name, whole) = ("v/\(index)", bytes("\(index)", 1 << 20))
      let hasSucceeded = Guarded(false)
      try await cancel(after: delay, "write") {
        try await sink.write(name, whole)
        hasSucceeded.withLock { $0 = true }
      }
      if hasSucceeded.withLock({ $0 }) {
        try demand(try await names(name) == [name], "a cancelled write returned normally, but stored nothing")
      }
      try await sink.write(name, whole)
      try await demandObject(name, whole)
    }
  }

  // MARK: Reading

  func rangesAreExact() async throws {
    let whole = bytes("ranges", 200_000)
    try await sink.write("v/ranges", whole)
    let ranges = [0..<1, 1..<2, 0..<200_000, 4095..<4097, 70_000..<140_001, 199_999..<200_000, 0..<0, 7..<7]
    for range in ranges + [200_000..<200_000] {
      let read = try await sink.read("v/ranges", range)
      try demand(bytesAreEqual(read, Array(whole[range])), "\(range) gives \(read.count) bytes that are not its own")
    }
    try await sink.write("v/empty", [])
    try demand(try await sink.read("v/empty", 0..<0).isEmpty, "an empty object has bytes")
  }

  func rangesLieWithin() async throws {
    try await sink.write("v/short", bytes("short", 100))
    for range in [0..<101, 99..<101, 100..<101, 101..<101, 500..<600, -1..<5, 0..<Int.max, Int.min..<Int.max] {
      try await demandError(.invalid, "\(range) of 100 bytes") { _ = try await sink.read("v/short", range) }
    }
    try await sink.write("v/empty", [])
    for range in [0..<1, 1..<1] {
      try await demandError(.invalid, "\(range) of no bytes") { _ = try await sink.read("v/empty", range) }
    }
  }

  func absentIsNotFound() async throws {
    try await demandError(.notFound, "a read of an empty store") { _ = try await sink.read("v/a", nil) }
    try await write(["v/log/ab"])
    for name in ["w", "v/log/a", "v/log/abc", "v/log", "v/log/ab/c"] {
      for range in [nil, 0..<1, 0..<0] {
        try await demandError(.notFound, "a read of '\(name)'") { _ = try await sink.read(name, range) }
      }
    }
  }

  // MARK: Listing

  /// Object names in byte order, which differs from a sorted directory traversal because '-' and '.' precede '/'.
  private static let tree = [
    "0", "a-b", "a.b/c", "a.c", "a/b-c/d", "a/b.c", "a/b/c/d", "a/b/d", "a/b0", "a/c", "a0", "aa/a", "b/10", "b/9", "z",
  ]

  func listsAreOrdered() async throws {
    try await write(Self.tree.reversed())
    for prefix in ["", "a", "a/", "a/b", "a/b/", "a.", "a/c", "a/c/", "b/1", "c", "c/d/"] {
      for after in [nil, "0", "a", "a.b", "a/b", "a/b/c/d", "a/b/cc", "a/c", "b/10", "z"] {
        let expected = Self.tree.filter { $0.hasPrefix(prefix) && $0 > after ?? "" }
        let found = try await sink.list(prefix, after: after, limit: 100).map(\.name)
        try demand(found == expected, "'\(prefix)' after '\(after ?? "")' lists \(found), and not \(expected)")
      }
    }
  }

  func pagesJoin() async throws {
    try await write(Self.tree)
    for limit in [1, 2, 3, 5, 14, 15, 16] {
      for prefix in ["", "a/"] {
        let found = try await names(prefix, page: limit)
        try demand(found == Self.tree.filter { $0.hasPrefix(prefix) }, "pages of \(limit) of '\(prefix)' give \(found)")
      }
    }
  }

  func largePagesAreFull() async throws {
    let all = (1000..<2003).map { "v/\($0)" }
    try await write(all)
    let found = try await names()
    try demand(found == all, "of \(all.count) names, pages of 1,000 give \(found.count)")
  }

  func listsTolerateWriters() async throws {
    let old = (10..<30).map { "v/\($0)/old" }
    try await write(old)
    var found: [String] = []
    for round in 0..<100 {
      // During the listing, objects are created and deleted both before and after its current position.
      let passing = ["v/\(10 + round % 20)/new", "v/00/\(round)"]
      async let others: Void = {
        try await write(passing + ["v/01/\(round)"])
        for name in passing { try await sink.delete(name) }
      }()
      let page = try await sink.list("v/", after: found.last, limit: 3).map(\.name)
      try await others
      found += page
      if page.count < 3 { break }
    }
    try demand(zip(found, found.dropFirst()).allSatisfy(<), "names are given twice or out of order: \(found)")
    try demand(found.filter { $0.hasSuffix("old") } == old, "names that were there all the time are left out: \(found)")
  }

  // MARK: Deleting

  func deletedIsGone() async throws {
    try await write(["v/a", "v/ab", "v/b/only", "w"])
    // This fills any cache of the sink.
    try await demandObject("v/a", bytes("v/a", 3))
    for name in ["v/a", "v/b/only"] { try await sink.delete(name) }
    try await demandOnly(["v/ab", "w"])
    let next = try await reopened()
    try await next.demandOnly(["v/ab", "w"])
    // The name is free again, and so is that of the folder that has become empty.
    for name in ["v/a", "v/b"] {
      try await next.sink.write(name, bytes("again", 9))
      try await next.demandObject(name, bytes("again", 9))
    }
  }

  private func demandOnly(_ left: [String]) async throws {
    try await demandError(.notFound, "a read of what was deleted") { _ = try await sink.read("v/a", nil) }
    let found = try await names()
    try demand(found == left, "\(left) should be left, and \(found) are listed")
  }

  func deletesRepeat() async throws {
    try await sink.delete("never/there")
    try await write(["v/a", "v/b", "v/c/d"])
    for _ in 0..<2 { try await sink.delete("v/a") }
    try await each(Array(0..<8)) { _ in try await sink.delete("v/b") }
    // Deleting a prefix must not delete the objects below it.
    try await sink.delete("v/c")
    try await demandOnly(["v/c/d"])
  }

  // MARK: Names and sizes

  func legalIsTaken() async throws {
    let (long, deep) = (String(repeating: "n", count: 200), String(repeating: "d/", count: 99) + "dd")
    for name in [long, deep, "-", "abcdefghijklmnopqrstuvwxyz/0123456789", "a..b/c./-d.new", "a.tmp", "a.part"] {
      try await sink.write(name, bytes(name, 10))
      try await demandObject(name, bytes(name, 10))
    }
    let largest = bytes("largest", BackupObject.sizeMax)
    try await sink.write("largest", largest)
    try await demandObject("largest", largest)
    // A sink that stores large objects in parts has to join them. Parts of 5 MiB or of a power of two end here.
    for boundary in [5 << 20, 32 << 20] {
      let range = boundary - 100..<boundary + 100
      let read = try await sink.read("largest", range)
      try demand(bytesAreEqual(read, Array(largest[range])), "the range \(range) of a large object has other bytes")
    }
  }

  func illegalIsRefused() async throws {
    let long = String(repeating: "n", count: 201)
    for name in ["", "a/", "a//b", "A", "a b", "a_b", "a?b", "é", "a\0", ".a", "a/.b", "a/../b", long] {
      try await demandError(.invalid, "a write of '\(name)'") { try await sink.write(name, [1]) }
      try await demandError(.invalid, "a read of '\(name)'") { _ = try await sink.read(name, nil) }
      try await demandError(.invalid, "a delete of '\(name)'") { try await sink.delete(name) }
    }
    try await demandError(.invalid, "a byte more than 64 MiB") {
      try await sink.write("large", [UInt8](repeating: 0, count: BackupObject.sizeMax + 1))
    }
    let found = try await names()
    try demand(found.isEmpty, "every write was refused, and \(found) are listed")
  }

  // MARK: Tasks

  func callsOverlap() async throws {
    try await withThrowingTaskGroup(of: Void.self) { group in
      for task in 100..<200 {
        group.addTask {
          let (name, whole) = ("v/\(task % 7)/\(task)", bytes("\(task)", task * 50))
          try await sink.write(name, whole)
          try await demandObject(name, whole)
          if task % 7 < 4 { try await sink.delete(name) }
        }
      }
      try await group.waitForAll()
    }
    let (found, kept) = (try await names(), (100..<200).filter { $0 % 7 >= 4 }.map { "v/\($0 % 7)/\($0)" })
    try demand(found == kept.sorted(), "\(kept.count) objects should be left, and these are: \(found)")
  }

  func cancelledCallsEnd() async throws {
    let whole = bytes("kept", 1 << 20)
    try await sink.write("kept", whole)
    for delay in [nil, Duration.milliseconds(1)] {
      try await cancel(after: delay, "write") { try await sink.write("other", whole) }
      try await cancel(after: delay, "read") { _ = try await sink.read("kept", nil) }
      try await cancel(after: delay, "list") { _ = try await sink.list("", after: nil, limit: 10) }
      try await cancel(after: delay, "delete") { try await sink.delete("other") }
    }
    try await demandObject("kept", whole)
  }

  // MARK: Several sinks

  func sinksShareTheStore() async throws {
    let second = try await reopened()
    for (name, one, other) in [("v/a", self, second), ("w/b/c", second, self)] {
      let whole = bytes(name, 5000)
      // These calls fill any cache of the other sink.
      _ = try await other.names()
      _ = try? await other.sink.read(name, nil)
      try await one.sink.write(name, whole)
      try await one.demandObject(name, whole)
      try demand(try await other.names() == [name], "'\(name)' is not listed after another sink has written it")
      try await other.demandObject(name, whole)
      try await other.sink.delete(name)
      try demand(try await one.names().isEmpty, "'\(name)' is listed after another sink has deleted it")
      try await one.demandError(.notFound, "a read of what another sink has deleted") {
        _ = try await one.sink.read(name, nil)
      }
      try await one.sink.write(name, whole)
      try demand(try await other.names() == [name], "'\(name)' is not stored again after another sink has deleted it")
      try await one.sink.delete(name)
    }
    // A sink that keeps an index in the store must not overwrite the entries of the other one.
    let (all, same) = ((10..<42).map { "v/\($0)" }, bytes("same", 100_000))
    try await each(Array(all.indices)) { index in
      let writer = index.isMultiple(of: 2) ? sink : second.sink
      try await writer.write(all[index], bytes(all[index], 3))
      if index < 8 { try await writer.write("w/same", same) }
    }
    for trial in [self, second, try await reopened()] {
      let found = try await trial.names()
      try demand(found == all + ["w/same"], "two sinks wrote \(all.count + 1) objects, and these are listed: \(found)")
      try await trial.demandObject("w/same", same)
    }
  }
}

extension SinkTrial {
  func spaceIsReported() async throws {
    let free: Int64? = await sink.freeBytes()
    try await sink.write("v/a", bytes("v/a", 2 << 20))
    try demand((free ?? 1) > 0, "`freeBytes` was \(free ?? 0) before a write succeeded; return nil if it is unknown")
  }
}
