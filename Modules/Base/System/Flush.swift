import CBorealisSystem

/// Makes a file or a directory durable, and returns 0, or -1 with `errno`.
///
/// Use it instead of `fsync`, which on macOS does not flush the disk's own cache.
package func flushToDisk(_ descriptor: Int32) -> Int32 { borealis_sync(descriptor) }
