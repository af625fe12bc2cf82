/// The sizes and counts that bound the objects of a backup and the archiver's memory.
///
/// Production uses the defaults. The simulator lowers them, so that its small volumes reach every limit.
package struct ArchiveLimits: Sendable, Hashable {
  /// The target size of a log file in bytes.
  package var layerBytes: Int = 16 << 20
  /// The uncompressed size in bytes after which a frame ends as soon as the current page's changes are complete.
  package var frameBytes: Int = 64 << 10
  /// The buffer size in bytes at which further batches from the writer are ignored; their records are pulled later.
  package var waitingBytes: Int = 64 << 20
  /// The maximum number of names in one announcement of a garbage collection.
  ///
  /// The default keeps an announcement below 64 KiB. `DirectoryBackupSink` exempts such objects from its size limit, so
  /// that a full destination can still be collected.
  package var announcedNames: Int = 400

  /// Creates the limits of production.
  package init() {}
}
