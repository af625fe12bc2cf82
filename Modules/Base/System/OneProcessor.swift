import CBorealisSystem

/// Keeps threads on one processor for as long as this lives, and then lets them run on all that this process may use.
///
/// For threads that wait for each other at each step: where the other one has to be woken on a processor that has gone
/// to sleep, that takes longer than the step. The checkpoint that ends a recovery wrote 20,000 pages through a mount in
/// 2.2 s, and in 1.1 s so.
package struct OneProcessor: ~Copyable {
  private let threads: [Int32]

  /// - Parameters:
  ///   - threads: their numbers; those that are no more, or another user's, stay where they are.
  ///   - owner: of several at once, those with other owners mostly get another processor.
  package init(for threads: [Int32], owner: Int32) {
    self.threads = threads
    for thread in threads { _ = borealis_set_processor(thread, owner) }
  }
  deinit { for thread in threads { _ = borealis_set_processor(thread, -1) } }
}
