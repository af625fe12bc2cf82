import CBorealisSystem

/// Pins threads to one processor until this value is destroyed, and then allows all processors of this process again.
///
/// This speeds up threads that take turns at short pieces of work, because waking a thread on another, idle processor
/// takes longer than the work. For example, pinning PostgreSQL's checkpointing process and the threads of its mount
/// reduces an end-of-recovery checkpoint of 20,000 pages from 2.2 s to 1.1 s.
package struct ProcessorPin: ~Copyable {
  private let threads: [Int32]

  /// Pins the threads with the given IDs, except those that have exited or belong to another user.
  ///
  /// `owner` is a number that identifies the set of threads, such as a process ID. It selects the processor, so that
  /// different sets usually get different processors.
  package init(for threads: [Int32], owner: Int32) {
    self.threads = threads
    for thread in threads { _ = borealis_set_processor(thread, owner) }
  }
  deinit { for thread in threads { _ = borealis_set_processor(thread, -1) } }
}
