import BorealisSystem
import Synchronization
import Testing

@testable import BorealisPostgreSQL

@Suite("Threads that wait for each other")
struct OneProcessorTests {
  /// The processors that a thread of this process may use, as Linux lists them.
  private func allowed(_ thread: Int32) -> String {
    let lines = SystemFiles.text(of: "/proc/self/task/\(thread)/status")?.split(separator: "\n") ?? []
    return lines.first { $0.hasPrefix("Cpus_allowed_list:") }.map(String.init) ?? ""
  }

  /// The calling one: "123/task/124".
  private static var thread: Int32 {
    SystemFiles.target(of: "/proc/thread-self")?.split(separator: "/").last.flatMap { Int32($0) } ?? 0
  }

  @Test("are kept on one processor for a while, and then on none")
  func binds() {
    let thread = Self.thread
    let before = allowed(thread)
    func bind(_ owner: Int32) -> String {
      let together = ProcessorPin(for: [thread, .max], owner: owner)
      let now = allowed(thread)
      _ = consume together
      return now
    }
    let places = (Int32(7)...8).map(bind)
    #expect(allowed(thread) == before)
    #expect(places.allSatisfy { !$0.isEmpty && !$0.contains("-") && !$0.contains(",") }, "\(places)")
    // Where there is more than one, two owners that follow each other have two.
    #expect(Set(places).count == (before.contains("-") || before.contains(",") ? 2 : 1), "\(places) of \(before)")
    // A thread that is started meanwhile does not stay there.
    let together = ProcessorPin(for: [thread], owner: 7)
    let ofAnother = Mutex("")
    WorkerThread { ofAnother.withLock { $0 = allowed(Self.thread) } }.join()
    _ = consume together
    #expect(ofAnother.withLock { $0 } == before)
  }

  @Test("are found by the server's log, unless it names somebody else's process")
  func finds() {
    let log = LastLines(4)
    func add(_ process: pid_t) {
      log.add("2026-12-20 06:35:49.021 UTC [\(process)] LOG:  checkpoint starting: end-of-recovery immediate wait")
    }
    log.add("2026-12-20 06:35:48.021 UTC [\(getpid())] LOG:  checkpoint starting: time")
    #expect(log.endOfRecovery(below: getppid()) == nil)
    add(getpid())
    #expect(log.endOfRecovery(below: getppid()) == getpid())
    #expect(log.endOfRecovery(below: getpid()) == nil)
    add(1)
    #expect(log.endOfRecovery(below: getppid()) == nil)
  }
}
