import BorealisCore
import BorealisSystem
import CBorealisSystem

/// Schedules calls of `Descriptor.renewAsDeviceFile` before the commit numbers of ext4's journal can wrap around.
///
/// A device file is an ordinary file or directory that is synced only to flush the disk's write cache. One such flush
/// makes the direct writes of several storage nodes' logs durable.
struct DeviceFileRenewal {
  /// The time between renewals, which is one hour, in nanoseconds.
  ///
  /// A renewal lasts for 2^31 journal commits. It would take about 600,000 commits per second to use those up in an
  /// hour.
  static let interval: UInt64 = 3600 * 1_000_000_000
  private var last: Instant

  init(openedAt now: Instant) { last = now }
  /// Returns whether a renewal is due and, if so, starts the next interval.
  mutating func isDue(_ now: Instant) -> Bool {
    guard now.nanoseconds(since: last) >= DeviceFileRenewal.interval else { return false }
    last = now
    return true
  }
}

extension Descriptor {
  /// Opens a device file for the disk that holds `self`, a storage node's log, or returns nil if none is suitable.
  ///
  /// On ext4, `fdatasync` ends with a device flush (fs/ext4/fsync.c), which makes the completed writes of all files
  /// durable.
  ///
  /// - If ext4 has a journal, the result is the file `lock`, because a regular file is needed. For a directory, ext4
  ///   only commits the journal, and skips the device flush if there is nothing to commit.
  /// - Without a journal, the result is the file system's top directory. The file `lock` would be slower, because ext4
  ///   first writes a file's inode block if that is dirty. The inode of `lock` shares its block with the logs' inodes,
  ///   whose timestamps change every few milliseconds. Before Linux 6.5 the result is nil, because ext4 without a
  ///   journal then flushes the device only for a file that has changed.
  ///
  /// - Parameter directory: The backend's directory, which contains the lock file, `lock`.
  func deviceFile(in directory: Descriptor) -> Descriptor? {
    let found: Descriptor? =
      switch borealis_ext4_has_journal(number) {
      // Renewing the file requires write access.
      case 1: try? directory.entry("lock", flags: O_RDWR)
      case 0 where borealis_is_linux(6, 5) == 1: try? directory.top()
      default: nil
      }
    guard let found else { return nil }
    // The log may be a link to another disk.
    if let here = try? identity().device, let there = try? found.identity().device, here == there { return found }
    found.close()
    return nil
  }

  /// Opens the highest accessible ancestor of this directory on the same device.
  private func top() throws(SystemFailure) -> Descriptor {
    var top = try entry(".")
    while let above = try? top.entry("..") {
      // The directory above the root is the root.
      guard let here = try? top.identity(), let there = try? above.identity(), there.device == here.device,
        there.inode != here.inode
      else {
        above.close()
        break
      }
      top.close()
      top = above
    }
    return top
  }
  /// Opens an entry of this directory, by default for reading.
  private func entry(_ name: String, flags: Int32 = O_RDONLY) throws(SystemFailure) -> Descriptor {
    Descriptor(number: try retrying { openat(number, name, flags | O_CLOEXEC) })
  }

  /// Ensures that syncing this file still flushes the device during the next 2^31 commits of ext4's journal.
  ///
  /// For each file, ext4 records the commit in which it was last changed or opened, and a sync of the file issues its
  /// own device flush if that commit has finished. Commit numbers have 32 bits and wrap around. After 2^31 commits (50
  /// days at 500 per second), the recorded commit appears to be in the future, so ext4 skips the flush
  /// (jbd2_trans_will_send_data_barrier). Changing the file's length records the current commit. For a directory, the
  /// call throws, which is harmless: a directory is the device file only if ext4 has no journal.
  func renewAsDeviceFile() throws(SystemFailure) { try truncate(to: try size() == 0 ? 1 : 0) }
}
