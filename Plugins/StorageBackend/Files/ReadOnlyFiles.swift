import BorealisCore
import BorealisStorageBackend
import BorealisSystem

/// The files of a stopped `FileStorageBackend`, opened for reading, so that they can be on a read-only file system.
///
/// Changes are discarded instead of rejected, because an encrypted backend stores its key again whenever it is opened.
/// A missing file is empty. A shared lock keeps a storage node from starting on the directory meanwhile.
package final class ReadOnlyFiles: StorageBackend {
  private let files: [Descriptor?]
  private let lock: Descriptor?

  /// Opens the files in a directory.
  ///
  /// - Throws: `.locked` if a storage node runs on the directory, or `.cannotOpen`.
  package init(directory: String) throws(StorageBackendError) {
    var opened: [Descriptor?] = []
    for name in StorageFile.allCases.map(\.description) + ["lock"] {
      do throws(SystemFailure) { opened.append(try Descriptor.open("\(directory)/\(name)", flags: O_RDONLY)) } catch {
        guard error.number == ENOENT else {
          for descriptor in opened { descriptor?.close() }
          throw StorageBackendError(
            .cannotOpen, operation: "open", file: nil, detail: "\(directory)/\(name): \(error.detail)")
        }
        opened.append(nil)
      }
    }
    (files, lock) = (opened.dropLast(), opened[opened.count - 1])
    if let lock, flock(lock.number, LOCK_SH | LOCK_NB) != 0, errno == EWOULDBLOCK {
      throw StorageBackendError(.locked, operation: "open", file: nil, detail: directory)
    }
  }
  deinit {
    lock?.unlock()
    for descriptor in files + [lock] { descriptor?.close() }
  }

  package func size(of file: StorageFile) throws(StorageBackendError) -> ByteCount {
    do { return ByteCount(try files[Int(file.rawValue)]?.size() ?? 0) } catch { throw failure(error, file) }
  }
  package func read(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer)
    throws(StorageBackendError)
  {
    guard let descriptor = files[Int(file.rawValue)] else {
      buffer.initializeMemory(as: UInt8.self, repeating: 0)
      return
    }
    do { try descriptor.read(at: offset, into: buffer) } catch { throw failure(error, file) }
  }
  private func failure(_ error: SystemFailure, _ file: StorageFile) -> StorageBackendError {
    StorageBackendError(error.code, operation: "read", file: file, detail: error.detail)
  }

  package func write(_ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) {}
  package func sync(_ file: StorageFile) {}
  package func reserve(_ file: StorageFile, upTo size: ByteCount) {}
  package func release(_ file: StorageFile, from offset: UInt64, length: ByteCount) {}
  package func truncate(_ file: StorageFile, to size: ByteCount) {}
  /// Does nothing; the files are closed when the last reference is released.
  package func close() {}
}
