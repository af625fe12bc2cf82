import CBorealisSystem

/// Memory of the process beside its page caches.
package enum HeapMemory {
  /// Gives the system back what was freed, and is held for the next one who asks.
  ///
  /// glibc gives back only what is free at the end of one of its heaps, of which there are eight for each processor.
  /// Where nodes and instances end and begin in one process, what those had is free in the middle: after half an hour
  /// of `borealis soak`, with 46 failovers and dozens of lost nodes, 423 of 1,160 MiB were in use. Takes the lock of
  /// one heap after the other.
  package static func giveBack() { borealis_give_back_memory() }
}
