import CBorealisSystem

/// The memory that this process has obtained through `malloc`.
package enum HeapMemory {
  /// Returns the allocator's free memory to the operating system.
  ///
  /// By itself, glibc only trims the end of each arena, and it has up to eight arenas per processor. Nodes and
  /// instances that stop leave free memory in the middle of arenas, which can exceed half of the heap after many
  /// failovers. The call locks one arena at a time, so threads that use the other arenas can keep allocating.
  package static func giveBack() { borealis_give_back_memory() }
}
