#if Router && Etcd
  import BorealisSystem

  @testable import BorealisLifecycle

  /// Runs events in the order of a virtual clock, and lets at most one thread run at a time.
  ///
  /// The simulator's classes are therefore `@unchecked Sendable` without locks. Times are in milliseconds.
  final class Scheduler: @unchecked Sendable {
    private(set) var now: UInt64 = 0
    /// The number of threads that have not ended.
    private(set) var threads = 0
    private var events: [UInt64: [() -> Void]] = [:]
    /// The signal that resumes the running thread, and that thread's process.
    private var running: (gate: ThreadSignal, process: SimulatedProcess)?
    private let idle = ThreadSignal()

    func after(_ delay: UInt64, _ event: @escaping () -> Void) { events[now + delay, default: []].append(event) }
    func run(until isDone: () -> Bool) {
      while !isDone() {
        while let due = events.removeValue(forKey: now) { for event in due { event() } }
        now = events.keys.min() ?? now + 1
      }
    }
    func discardEvents() { events = [:] }

    func startThread(in process: SimulatedProcess, _ body: @escaping @Sendable () -> Void) {
      let gate = ThreadSignal()
      threads += 1
      _ = WorkerThread("simulated") { [self] in
        gate.wait()
        ThreadPlatform.current.withValue(process) { body() }
        threads -= 1
        idle.raise()
      }
      resume(gate, in: process)
    }
    /// Suspends the calling thread until the first call of the function that `register` receives.
    func suspend(_ register: (@escaping () -> Void) -> Void) {
      guard let (gate, process) = running else { preconditionFailure("an event must not wait") }
      var isWoken = false
      register { [self] in if !exchange(&isWoken, with: true) { resume(gate, in: process) } }
      idle.raise()
      gate.wait()
    }
    private func resume(_ gate: ThreadSignal, in process: SimulatedProcess) {
      after(process.delay()) { [self] in
        guard process.isAlive || process.world.isOver else {
          // A thread cannot be destroyed, so that of a killed process stays suspended until the simulation is over.
          return process.world.cleanups.append { self.resume(gate, in: process) }
        }
        running = (gate, process)
        gate.raise()
        idle.wait()
        running = nil
      }
    }
  }

  final class SimulatedSignal: Signal, @unchecked Sendable {
    private let scheduler: Scheduler
    private var isRaised = false
    private var waiters: [(ticket: Int, wake: () -> Void)] = []
    private var tickets = 0

    init(_ scheduler: Scheduler) { self.scheduler = scheduler }

    func raise() {
      isRaised = true
      if !waiters.isEmpty { waiters.removeFirst().wake() }
    }
    func wait() { _ = wait(until: .max) }
    func wait(milliseconds: UInt64) -> Bool { wait(until: scheduler.now + milliseconds) }
    private func wait(until end: UInt64) -> Bool {
      tickets += 1
      let ticket = tickets
      while !isRaised, scheduler.now < end {
        scheduler.suspend { wake in
          waiters.append((ticket, wake))
          if end != .max { scheduler.after(end - scheduler.now, wake) }
        }
        waiters.removeAll { $0.ticket == ticket }
      }
      return exchange(&isRaised, with: false)
    }
  }
#endif
