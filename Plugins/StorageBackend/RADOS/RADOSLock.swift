#if RADOS
  import BorealisCore
  import BorealisStorageBackend
  import BorealisSystem
  import CBorealisRADOS
  import Foundation

  /// Gives a connection exclusive use of a volume or node until it releases the lock or becomes unresponsive.
  ///
  /// The lock is a Ceph object lock, which is only advisory and does not stop a former holder from writing. The holder
  /// also registers a *watch* on the object, through which it receives and acknowledges notifications. A process that
  /// wants the lock sends such notifications as *probes*. If the holder does not respond for `RADOSOptions.patience`,
  /// that process blocklists the holder, which makes Ceph refuse the holder's requests, and only then breaks the lock.
  /// A takeover is therefore safe whether the holder is dead, suspended or partitioned.
  final class RADOSLock: Sendable {
    private let objects: RADOSObjects
    private let object: String
    /// The librados handle of the watch, or nil while there is none.
    private let watch = Guarded<UInt64?>(nil)
    private let ending = ThreadSignal()
    private let threads: Guarded<(watch: WorkerThread, monitors: WorkerThread)?> = Guarded(nil)
    /// The latest time at which this connection is known to have had the lock, and its address in Ceph.
    private let confirmed: Guarded<(at: Instant, address: String?)> = Guarded((SystemClock.now, nil))

    /// The name of the lock, which also serves as the cookie by which Ceph distinguishes one client's acquisitions.
    private static let name = "borealis"
    /// The interval between probes of a holder, and between a holder's checks of its watch.
    private static let roundMilliseconds: UInt64 = 1000
    /// The maximum number of attempts to acquire a lock whose holder keeps changing.
    private static let holdersMax = 8
    /// The description with which this process responds to probes.
    private static let holderDescription: String = {
      var host = [CChar](repeating: 0, count: 256)
      gethostname(&host, host.count - 1)
      return "process \(getpid()) on \(text(of: host))"
    }()

    private struct Holder: Equatable {
      var client, cookie, address: String
    }

    /// Acquires the lock on `object` synchronously, and creates the object if it is missing.
    ///
    /// - Parameter place: The name of the locked resource in error messages.
    /// - Throws: `.locked` if the current holder responds.
    init(_ object: String, in objects: RADOSObjects, of place: String) throws(StorageBackendError) {
      (self.objects, self.object) = (objects, object)
      func refusal(_ holder: String) -> StorageBackendError {
        StorageBackendError(
          .locked, operation: "open", file: nil, detail: "\(place) is locked by \(holder)",
          advice: "stop that process first; the lock of a dead or unresponsive process is taken over automatically")
      }
      let key = objects.place(of: object)
      guard objects.connection.locks.withLock({ $0.insert(key).inserted }) else { throw refusal("this process") }
      var holder: String?
      do throws(RADOSFailure) { holder = try take() } catch {
        objects.connection.locks.withLock { _ = $0.remove(key) }
        throw error.of("open")
      }
      if let holder {
        objects.connection.locks.withLock { _ = $0.remove(key) }
        throw refusal(holder)
      }
      confirm()
      threads.withLock {
        $0 = (
          WorkerThread("ceph lock") { [self] in maintainWatch() },
          WorkerThread("ceph monitors") { [self] in confirmThroughMonitors() }
        )
      }
    }

    /// The latest time at which Ceph has confirmed that no other process has taken the lock over.
    var confirmedAt: Instant { confirmed.withLock { $0.at } }

    /// Releases the lock synchronously.
    ///
    /// If that fails, the next owner takes it over as from a dead process.
    func release() {
      guard let running = threads.withLock({ $0.take() }) else { return }
      ending.raise()
      running.watch.join()
      endWatch()
      rados_unlock(objects.context, object, Self.name, Self.name)
      objects.connection.locks.withLock { _ = $0.remove(objects.place(of: object)) }
      // Slow monitors must not delay the next owner.
      running.monitors.join()
    }

    // MARK: Taking

    /// Acquires the lock and returns nil, or returns a description of its responsive holder.
    private func take() throws(RADOSFailure) -> String? {
      let connection = objects.connection
      for _ in 0..<Self.holdersMax {
        let result = rados_lock_exclusive(objects.context, object, Self.name, Self.name, Self.holderDescription, nil, 0)
        // EEXIST means that this connection failed to release the lock earlier.
        if result == 0 || result == -EEXIST {
          // Another client may have blocklisted the previous holder. Requests that carry the latest cluster map make
          // each Ceph daemon learn of that before it serves this connection, so the previous holder cannot write
          // afterward.
          try connection.fetchLatestMap()
          try beginWatch()
          return nil
        }
        if result != -EBUSY { try check(result) }
        guard let holder = try findHolder() else { continue }
        if !connection.hasFenced(holder.address) {
          if let answer = try call(holder) { return answer }
          guard try findHolder() == holder else { continue }
          try connection.addToBlocklist(holder.address)
        }
        let broken = rados_break_lock(objects.context, object, Self.name, holder.client, holder.cookie)
        if broken != -ENOENT { try check(broken) }
      }
      return "a series of competing processes"
    }

    private func findHolder() throws(RADOSFailure) -> Holder? {
      var found = borealis_rados_locker()
      let count = borealis_rados_find_locker(objects.context, object, Self.name, &found)
      guard count != -ENOENT, try check(count) > 0 else { return nil }
      func string<T>(_ field: T) -> String { withUnsafeBytes(of: field) { text(of: $0.bindMemory(to: CChar.self)) } }
      return Holder(client: string(found.client), cookie: string(found.cookie), address: string(found.address))
    }

    /// Returns the holder's response, or nil if it is unresponsive or has released the lock.
    ///
    /// The timeout is counted in probes of one second each, which do not complete during a Ceph outage, so an outage
    /// does not count against the holder.
    private func call(_ holder: Holder) throws(RADOSFailure) -> String? {
      for _ in 0..<objects.connection.options.patience.components.seconds {
        let end = SystemClock.now.advanced(byMilliseconds: Self.roundMilliseconds)
        var response = [CChar](repeating: 0, count: 300)
        if try check(
          borealis_rados_call_watchers(objects.context, object, Self.roundMilliseconds, &response, response.count))
          > 0
        {
          return String(text(of: response).filter { $0.isASCII && $0 >= " " })
        }
        guard try findHolder() == holder else { return nil }
        // A probe returns immediately if the object has no watch. The rest of the second is waited out, because the
        // holder may be about to register its watch.
        ThreadSignal().wait(until: end)
      }
      return nil
    }

    @discardableResult
    private func check(_ result: Int32) throws(RADOSFailure) -> Int {
      try objects.connection.check(result, objects.place(of: object))
    }

    // MARK: Answering

    private func beginWatch() throws(RADOSFailure) {
      var number: UInt64 = 0
      let answer: rados_watchcb2_t = { argument, call, watch, _, _, _ in
        // The unretained pointer stays valid: `threads` retain the lock until `release` ends them, and
        // `release` then waits for all callbacks to finish.
        guard let lock = argument.map({ Unmanaged<RADOSLock>.fromOpaque($0).takeUnretainedValue() }) else { return }
        let words = RADOSLock.holderDescription
        rados_notify_ack(lock.objects.context, lock.object, call, watch, words, Int32(words.utf8.count))
      }
      let argument = Unmanaged.passUnretained(self).toOpaque()
      try check(rados_watch2(objects.context, object, &number, answer, { _, _, _ in }, argument))
      watch.withLock { $0 = number }
    }
    private func endWatch() {
      guard let number = watch.withLock({ $0.take() }) else { return }
      rados_unwatch2(objects.context, number)
      rados_watch_flush(objects.connection.cluster)
    }

    /// Renews the watch whenever Ceph drops it, which happens after 30 s without a heartbeat.
    private func maintainWatch() {
      // The signal wakes only one of the two threads, which passes it on.
      defer { ending.raise() }
      while !ending.wait(milliseconds: Self.roundMilliseconds), !objects.connection.isFenced {
        confirm()
        if let number = watch.withLock({ $0 }), (try? check(rados_watch_check(objects.context, number))) != nil {
          continue
        }
        endWatch()
        // A failure is retried in a second. A takeover in the meantime is safe, because it blocklists this process.
        try? beginWatch()
      }
    }

    // MARK: Confirming

    /// Reads the lock, which fails after a takeover, and waits while the lock's OSDs are down.
    private func confirm() {
      let start: Instant = SystemClock.now
      guard let holder: Holder = try? findHolder() else { return }
      confirmed.withLock { $0 = (max($0.at, start), holder.address) }
    }
    /// Confirms the lock while its OSDs do not answer, because a takeover begins with an entry in the blocklist.
    private func confirmThroughMonitors() {
      defer { ending.raise() }
      while !ending.wait(milliseconds: Self.roundMilliseconds / 2), !objects.connection.isFenced {
        let (start, last): (Instant, (at: Instant, address: String?)) = (SystemClock.now, confirmed.withLock { $0 })
        guard start > last.at.advanced(byMilliseconds: 3 * Self.roundMilliseconds / 2), let address = last.address,
          (try? objects.connection.isOnBlocklist(address)) == false
        else { continue }
        confirmed.withLock { $0.at = max($0.at, start) }
      }
    }
  }
#endif
