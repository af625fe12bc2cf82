import BorealisFileSystem
import BorealisSystem
import CBorealisFUSE

/// The functions that libfuse calls.
enum FUSEOperations {
  // The callbacks, which threads can share safely because the table never changes after its initialization.
  nonisolated(unsafe) static let table: UnsafeMutablePointer<fuse_lowlevel_ops> = {
    let table = UnsafeMutablePointer<fuse_lowlevel_ops>.allocate(capacity: 1)
    table.initialize(to: fuse_lowlevel_ops())
    addNames(table)
    addChangesOfNames(table)
    addData(table)
    addDirectories(table)
    table.pointee.`init` = { owner, connection in
      guard let owner, let connection else { return }
      Unmanaged<FUSEMount>.fromOpaque(owner).takeUnretainedValue().begin(&connection.pointee)
    }
    // There are no callbacks for file locks, access(2) and copy_file_range(2), so the kernel implements them itself.
    // Its local locks suffice, because processes reach these files only through this mount. FLUSH is not needed,
    // because no write is deferred until close. Extended attributes are not supported.
    return table
  }()

  private static func addNames(_ table: UnsafeMutablePointer<fuse_lowlevel_ops>) {
    table.pointee.lookup = { request, parent, name in
      FUSERequest(request).query { mount, _ throws(FileSystemError) in
        try mount.lookup(FileName(name), in: InodeNumber(parent))
      }
    }
    table.pointee.forget = { request, inode, _ in
      let request = FUSERequest(request)
      request.mount.forget(InodeNumber(inode))
      request.none()
    }
    table.pointee.forget_multi = { request, count, list in
      let request = FUSERequest(request)
      for one in UnsafeBufferPointer(start: list, count: count) {
        request.mount.forget(InodeNumber(one.ino))
      }
      request.none()
    }
    table.pointee.getattr = { request, inode, _ in
      FUSERequest(request).query { mount, _ throws(FileSystemError) in
        try mount.attributes(InodeNumber(inode))
      }
    }
    table.pointee.setattr = { request, inode, numbers, which, information in
      FUSERequest(request).change { mount throws(FileSystemError) in
        guard let numbers else { return .error(EINVAL) }
        return try mount.setAttributes(InodeNumber(inode), numbers.pointee, which, isOpen: information != nil)
      }
    }
    table.pointee.readlink = { request, inode in
      FUSERequest(request).query { mount, _ throws(FileSystemError) in
        .target(try mount.files.readLink(InodeNumber(inode)))
      }
    }
  }

  private static func addChangesOfNames(_ table: UnsafeMutablePointer<fuse_lowlevel_ops>) {
    table.pointee.mknod = { request, parent, name, mode, _ in
      let request = FUSERequest(request)
      request.change { mount throws(FileSystemError) in
        // A volume cannot store devices, sockets or FIFOs.
        guard mode & S_IFMT == S_IFREG || mode & S_IFMT == 0 else { return .error(EPERM) }
        return try mount.makeFile(FileName(name), in: InodeNumber(parent), request.owner(mode: mode))
      }
    }
    table.pointee.mkdir = { request, parent, name, mode in
      let request = FUSERequest(request)
      request.change { mount throws(FileSystemError) in
        try mount.makeDirectory(FileName(name), in: InodeNumber(parent), request.owner(mode: mode))
      }
    }
    table.pointee.symlink = { request, target, parent, name in
      let request = FUSERequest(request)
      request.change { mount throws(FileSystemError) in
        try mount.makeLink(
          FileName(name), in: InodeNumber(parent), FileName(target).bytes, request.owner(mode: 0o777))
      }
    }
    table.pointee.unlink = { request, parent, name in
      FUSERequest(request).change { mount throws(FileSystemError) in
        try mount.unlink(FileName(name), in: InodeNumber(parent))
      }
    }
    table.pointee.rmdir = { request, parent, name in
      FUSERequest(request).change { mount throws(FileSystemError) in
        try mount.removeDirectory(FileName(name), in: InodeNumber(parent))
      }
    }
    table.pointee.rename = { request, parent, name, newParent, newName, flags in
      FUSERequest(request).change { mount throws(FileSystemError) in
        try mount.rename(
          FileName(name), in: InodeNumber(parent), to: FileName(newName), in: InodeNumber(newParent), flags)
      }
    }
    table.pointee.link = { request, inode, newParent, newName in
      FUSERequest(request).change { mount throws(FileSystemError) in
        try mount.link(InodeNumber(inode), as: FileName(newName), in: InodeNumber(newParent))
      }
    }
  }

  private static func addData(_ table: UnsafeMutablePointer<fuse_lowlevel_ops>) {
    table.pointee.create = { request, parent, name, mode, information in
      guard let information else { return }
      let request = FUSERequest(request)
      request.opening(information.pointee) { mount, information throws(FileSystemError) in
        try mount.create(FileName(name), in: InodeNumber(parent), request.owner(mode: mode), information)
      }
    }
    table.pointee.open = { request, inode, information in
      guard let information else { return }
      FUSERequest(request).opening(information.pointee) { mount, information throws(FileSystemError) in
        try mount.open(InodeNumber(inode), information)
      }
    }
    table.pointee.release = { request, _, information in
      let request = FUSERequest(request)
      request.mount.counters.other()
      request.mount.release(information?.pointee.fh ?? 0)
      request.fail(0)
    }
    table.pointee.read = { request, _, count, offset, information in
      FUSERequest(request).read(
        .init(handle: information?.pointee.fh ?? 0, offset: UInt64(max(0, offset)), count: count))
    }
    table.pointee.write = { request, _, bytes, count, offset, information in
      guard let information else { return }
      FUSERequest(request).write(
        UnsafeRawBufferPointer(start: bytes, count: count), at: UInt64(max(0, offset)), information.pointee)
    }
    table.pointee.fsync = { request, _, dataOnly, information in
      let number = information?.pointee.fh ?? 0
      let request = FUSERequest(request)
      request.mount.sync(request, number, dataOnly == 0 ? .all : .data)
    }
    table.pointee.fallocate = { request, _, mode, offset, count, information in
      FUSERequest(request).change { mount throws(FileSystemError) in
        try mount.allocate(
          information?.pointee.fh ?? 0, mode, at: UInt64(max(0, offset)), count: UInt64(max(0, count)))
      }
    }
    table.pointee.lseek = { request, _, offset, whence, information in
      FUSERequest(request).query { mount, _ throws(FileSystemError) in
        try mount.seek(information?.pointee.fh ?? 0, from: UInt64(max(0, offset)), whence)
      }
    }
    table.pointee.statfs = { request, _ in
      FUSERequest(request).query { mount, _ throws(FileSystemError) in .numbers(mount.numbers) }
    }
  }

  private static func addDirectories(_ table: UnsafeMutablePointer<fuse_lowlevel_ops>) {
    table.pointee.opendir = { request, _, information in
      guard let information else { return }
      let opened = information.pointee
      FUSERequest(request).query { mount, _ throws(FileSystemError) in mount.openDirectory(opened) }
    }
    table.pointee.readdir = { request, inode, count, offset, _ in
      let request = FUSERequest(request)
      request.query { mount, context throws(FileSystemError) in
        try mount.list(
          InodeNumber(inode), after: UInt64(max(0, offset)), into: context.buffer(count), request, withAttributes: false
        )
      }
    }
    table.pointee.readdirplus = { request, inode, count, offset, _ in
      let request = FUSERequest(request)
      request.query { mount, context throws(FileSystemError) in
        try mount.list(
          InodeNumber(inode), after: UInt64(max(0, offset)), into: context.buffer(count), request, withAttributes: true)
      }
    }
    table.pointee.fsyncdir = { request, inode, _, _ in
      let request = FUSERequest(request)
      request.mount.syncDirectory(request, InodeNumber(inode))
    }
  }
}

extension FileName {
  /// Creates a name from a C string.
  fileprivate init(_ name: UnsafePointer<CChar>?) {
    guard let name else {
      self.init(bytes: [])
      return
    }
    self.init(bytes: Array(UnsafeRawBufferPointer(start: name, count: strlen(name))))
  }
}
