import CBorealisSystem

/// The memory that this process has obtained through `malloc`.
package enum HeapMemory {
  /// Returns the allocator's free memory to the operating system.
  ///
  /// By itself, glibc only trims the end of each arena, and it has eight arenas per processor. Nodes and instances that
  /// stop leave free memory in the middle: after half an hour of `borealis soak` with 46 failovers and dozens of lost
  /// nodes, only 423 of 1,160 MiB were in use. The call locks one arena at a time.
  package static func giveBack() { borealis_give_back_memory() }
}
