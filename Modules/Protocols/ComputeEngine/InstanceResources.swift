import BorealisClusterModel
import BorealisCore
import BorealisSystem

/// The CPU limit, the memory limit and the cache memory of one instance, which outlast restarts of its engine.
package final class InstanceResources: Sendable {
  /// The lowest memory limit; with less, a server could not serve the connections of even the smallest instance class.
  private static let memoryMin: UInt64 = 512 << 20
  private struct State: Sendable {
    var capacity = InstanceCapacity(acu: 0)
    /// The CPU limit that is in effect, as a number of processors, or nil while there is none.
    var processors: Double?
    /// The memory limit of one server.
    var memoryBytes: UInt64 = 0
    var servers = 0
    var memoryKills: UInt64 = 0
    var cacheBytes: UInt64 = 0
    var replacesKernelCache = false
    var isServerless = false
    /// The cache size that free memory allows, and the time at which it is next computed.
    var inFreeMemory: (bytes: UInt64, until: Instant) = (0, .zero)
    /// The memory limit of a former server that was still running when the next one began to start, or 0.
    var formerLimit: UInt64 = 0
    /// Whether the cgroup had no process when the server last answered a health check.
    var isOutsideGroup = false
    /// Why the limits could not be written at the last attempt.
    var failure: String?

    var memoryLimit: UInt64 { memoryBytes * UInt64(max(1, servers)) }
    var appliedLimit: UInt64 { max(memoryLimit, formerLimit) }
  }
  /// The cgroup in which the instance's server runs, or nil if instance sizes are not enforced.
  package let group: ResourceGroup?
  private let state = Guarded(State())

  package init(group: ResourceGroup?) { self.group = group }
  package convenience init(cluster: String, instance: InstanceIdentifier) {
    self.init(group: .named("\(cluster).\(instance)"))
  }
  deinit { CacheBudget.own.withLock { [owner = ObjectIdentifier(self)] in $0.release(owner) } }

  /// Gives a stopped instance's cache memory back to the budget that all instances share, and removes its cgroup.
  package func release() {
    CacheBudget.own.withLock { $0.release(ObjectIdentifier(self)) }
    group?.remove()
  }

  // MARK: Caches

  /// Returns how many of the wanted bytes a server may use for its own buffers.
  package func reserveBuffers(_ wanted: UInt64) -> UInt64 {
    CacheBudget.own.withLock { $0.reserveBuffers(wanted, for: ObjectIdentifier(self)) }
  }
  /// Returns the size of the volume page cache for an instance of this capacity, if no other instance needs memory.
  package static func cacheBytes(of capacity: InstanceCapacity, replacesKernelCache: Bool = false) -> ByteCount {
    let machineShare = max(64 << 20, SystemInfo.memoryBytes / (replacesKernelCache ? 2 : 4))
    return ByteCount(max(CacheBudget.pagesMin, min(capacity.cacheBytes.value, machineShare)))
  }
  /// Records whether the server reads the volume's page cache instead of the kernel's, which lets that cache be larger.
  package func setReplacesKernelCache(_ replaces: Bool) {
    state.withLock { $0.replacesKernelCache = replaces }
    if !replaces { CacheBudget.own.withLock { $0.note(used: 0, share: 0, for: ObjectIdentifier(self)) } }
  }
  /// Returns the size that the instance's page cache should have, or nil if that is unchanged since the last call.
  ///
  /// A cache that replaces the kernel's also uses free memory, unless the instance's size is enforced or serverless.
  /// `usedBytes` returns how much it holds.
  package func takeCacheChange(usedBytes: () -> UInt64) -> ByteCount? {
    CacheBudget.review()
    let now = SystemClock.now
    let (mayGrow, until) = state.withLock {
      ($0.replacesKernelCache && !$0.isServerless && group == nil, $0.inFreeMemory.until)
    }
    let used = mayGrow ? usedBytes() : 0
    if mayGrow, now >= until {
      let available = SystemInfo.cacheableMemoryBytes()
      let bytes = CacheBudget.own.withLock { $0.sizeInFreeMemory(used: used, available: available) }
      state.withLock { $0.inFreeMemory = (bytes, now.advanced(byMilliseconds: 500)) }
    }
    return state.withLock { state in
      let wanted = Self.cacheBytes(of: state.capacity, replacesKernelCache: state.replacesKernelCache).value
      let share = CacheBudget.own.withLock { $0.sharePages(wanted, for: ObjectIdentifier(self)) }
      CacheBudget.own.withLock { $0.note(used: used, share: share, for: ObjectIdentifier(self)) }
      let size = max(share, mayGrow ? state.inFreeMemory.bytes : 0)
      return exchange(&state.cacheBytes, with: size) == size ? nil : ByteCount(size)
    }
  }

  // MARK: Limits

  /// Why the limits are not in effect although the instance has a cgroup; it reads them from the kernel.
  package var problem: String? {
    state.withLock { state in
      if state.isOutsideGroup { return "a server runs outside its control group; restart its instance" }
      return difference(state).map { state.failure ?? $0 }
    }
  }
  private func difference(_ state: State) -> String? {
    state.memoryBytes == 0 ? nil : group?.difference(processors: state.processors, memoryBytes: state.appliedLimit)
  }

  /// Prepares for a server that is about to start; it has no CPU limit until `enforce()`, so that it recovers quickly.
  package func begin(_ capacity: InstanceCapacity, within bounds: ClosedRange<InstanceCapacity>) {
    group?.prepare()
    state.withLock { state in
      // With cgroup v2, a lower limit would kill the former server, and that would be reported as a lack of memory.
      let formerLimit = group?.hasProcesses == true ? state.appliedLimit : 0
      // `processors` starts at 0 instead of nil, so that `setProcessors` sees a change and removes any earlier limit.
      state = State(processors: 0, servers: state.servers, memoryKills: group?.memoryKills ?? 0)
      state.formerLimit = formerLimit
      setProcessors(nil, &state)
    }
    resize(to: capacity, within: bounds)
  }
  /// Applies the limits of a new capacity.
  ///
  /// The memory limit follows the upper end of `bounds` instead of `capacity`, and only a restart lowers it, because a
  /// server cannot free memory on request.
  package func resize(to capacity: InstanceCapacity, within bounds: ClosedRange<InstanceCapacity>) {
    state.withLock { state in
      (state.capacity, state.isServerless) = (capacity, bounds.lowerBound != bounds.upperBound)
      if state.processors != nil { setProcessors(capacity.processors, &state) }
      let bytes = max(Self.memoryMin, bounds.upperBound.memory.value)
      changeMemory(&state) { $0.memoryBytes = max($0.memoryBytes, bytes) }
    }
  }
  /// Counts a server that is about to start, for an engine that runs a replacement beside the server that it replaces.
  ///
  /// Until `removeServer()`, the cgroup has the instance's memory once for each server.
  package func addServer() { state.withLock { changeMemory(&$0) { $0.servers += 1 } } }
  /// Stops counting a server whose process has exited, or could not be started.
  package func removeServer() { state.withLock { changeMemory(&$0) { $0.servers -= 1 } } }
  /// The memory limit of all servers together, in bytes.
  package var memoryLimit: UInt64 { state.withLock { $0.memoryLimit } }
  private func changeMemory(_ state: inout State, _ change: (inout State) -> Void) {
    let before = state.memoryLimit
    change(&state)
    guard state.memoryLimit != before else { return }
    do throws(SystemError) { try group?.limit(memoryBytes: state.appliedLimit) } catch { state.failure = "\(error)" }
  }
  /// Applies the limits of the current size to a server that has answered a health check.
  ///
  /// This also restores a limit that another program has changed.
  package func enforce() {
    guard let group else { return }
    state.withLock { state in
      (state.processors, state.formerLimit, state.failure) = (state.capacity.processors, 0, nil)
      state.isOutsideGroup = !group.hasProcesses
      guard difference(state) != nil else { return }
      do throws(SystemError) {
        try group.limit(processors: state.processors)
        try group.limit(memoryBytes: state.memoryLimit)
      } catch { state.failure = "\(error)" }
    }
  }
  /// Removes the CPU limit until `enforce()`.
  package func liftProcessorLimit() { state.withLock { setProcessors(nil, &$0) } }
  private func setProcessors(_ processors: Double?, _ state: inout State) {
    guard exchange(&state.processors, with: processors) != processors else { return }
    do throws(SystemError) { try group?.limit(processors: processors) } catch { state.failure = "\(error)" }
  }
  /// Returns the memory limit if the OOM killer has ended a process of the server since the last call.
  package func takeMemoryKill() -> ByteCount? {
    guard let kills = group?.memoryKills else { return nil }
    return state.withLock { exchange(&$0.memoryKills, with: kills) < kills ? ByteCount($0.memoryBytes) : nil }
  }
}
