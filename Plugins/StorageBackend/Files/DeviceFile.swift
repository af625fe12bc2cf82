import BorealisCore
import BorealisSystem
import CBorealisSystem

/// When the device file is to be renewed: in time for any disk.
struct DeviceFileRenewal {
  /// Within it a journal would have to make 600,000 commits a second.
  static let interval: UInt64 = 3600 * 1_000_000_000
  private var last: Instant

  init(openedAt now: Instant) { last = now }
  /// Whether it is due; then the next time is set.
  mutating func isDue(_ now: Instant) -> Bool {
    guard now.nanoseconds(since: last) >= DeviceFileRenewal.interval else { return false }
    last = now
    return true
  }
}

extension Descriptor {
  /// For a log: opens the file through which a flush reaches its device; nil where none is known.
  ///
  /// All that the device has completed is durable then, whatever file it belongs to: on Linux's ext4 `fdatasync` ends
  /// with a flush of the device (fs/ext4/fsync.c). Through which file depends on the journal:
  /// - With one, a regular file. For a directory ext4 commits the journal, and leaves the device alone where that has
  ///   nothing to commit.
  /// - Without one, the top directory of the file system. ext4 first writes the block that holds the file's inode, if
  ///   it has changed: that of `lock` holds the inodes of logs, whose times change every few milliseconds. And before
  ///   Linux 6.5 it flushes the device only for a file that has changed itself: no file will do.
  ///
  /// - Parameter directory: the backend's, with its `lock`.
  func deviceFile(in directory: Descriptor) -> Descriptor? {
    let found: Descriptor? =
      switch borealis_ext4_has_journal(number) {
      // For writing, so that it can be renewed.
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

  /// Of a directory and those above it, the highest one of the same device that can be opened.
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
  /// Opens an entry of a directory for reading.
  private func entry(_ name: String, flags: Int32 = O_RDONLY) throws(SystemFailure) -> Descriptor {
    Descriptor(number: try retrying { openat(number, name, flags | O_CLOEXEC) })
  }

  /// Of a device file: has flushes through it go on to reach the device, for another 2^31 commits of the file system's
  /// journal.
  ///
  /// ext4 keeps the number of the commit that a file was changed in last, or opened at, and flushes the device for it
  /// where that commit is over. Numbers have 32 bits and are compared by their distance: 2^31 commits later, which is
  /// 50 days at 500 a second, the old one seems to be still to come, and ext4 leaves the flush to it
  /// (jbd2_trans_will_send_data_barrier). With its length the file gets the number of now. Nothing is changed where the
  /// device file is a directory, which has no part in this.
  func renewAsDeviceFile() throws(SystemFailure) { try truncate(to: try size() == 0 ? 1 : 0) }
}
