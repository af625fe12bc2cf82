import CBorealisSystem

/// The memory that this process has obtained through `malloc`.
package enum HeapMemory {
  /// Returns the allocator's free memory to the operating system.
  ///
  /// By itself, glibc only trims the end of each arena, and it has up to eight arenas per processor. Nodes and
  /// instances that stop leave free memory in the middle of arenas, which can exceed half of the heap after many
  /// failovers. The call locks one arena at a time, so threads that use the other arenas can keep allocating.
  package static func giveBack() { borealis_give_back_memory() }

  /// Makes the allocator return large blocks to the operating system as soon as they are freed.
  ///
  /// By default, glibc raises its thresholds whenever a large block is freed, until each arena keeps up to 64 MiB of
  /// free memory at its end. `giveBack` releases that memory only in the main arena. Log files and parts of base
  /// backups are encoded on short-lived threads, so their buffers would come to occupy every arena. The fixed
  /// thresholds are above the size of the usual batches and replies, whose memory is therefore still reused.
  ///
  /// The setting affects the whole process, so the library leaves it to the program. The call does nothing if glibc's
  /// environment variable `MALLOC_TRIM_THRESHOLD_` is set.
  package static func limitFreeMemory() {
    if getenv("MALLOC_TRIM_THRESHOLD_") == nil { borealis_set_heap_thresholds(2 << 20, 4 << 20) }
  }
}
