import BorealisTestSupport
import BorealisConformance
import BorealisCore
import BorealisFileStorageBackend
import BorealisStorageBackend
import BorealisSystem
import Synchronization

struct TestFailure: Error, CustomStringConvertible {
  let description: String
  init(_ description: String) { self.description = description }
}

extension StorageBackend {
  func put(_ file: StorageFile, at offset: UInt64, _ bytes: [UInt8]) throws(StorageBackendError) {
    try perform(.write(file, at: offset, bytes))
  }
  func bytes(_ file: StorageFile, at offset: UInt64, count: Int) throws -> [UInt8] {
    var result = [UInt8](repeating: 0xA5, count: count)
    try result.withUnsafeMutableBytes { try read(file, at: offset, into: $0) }
    return result
  }
  /// The whole file.
  func contents(_ file: StorageFile) throws -> [UInt8] {
    try bytes(file, at: 0, count: Int(try size(of: file).value))
  }
}

extension DeterministicGenerator {
  mutating func bytes(_ count: Int) -> [UInt8] { (0..<count).map { _ in UInt8(1 + below(255)) } }
}

/// The code that a call throws; nil when it returns.
func code(_ body: () throws(StorageBackendError) -> Void) -> StorageBackendError.Code? {
  do throws(StorageBackendError) { try body() } catch { return error.code }
  return nil
}

/// An object in memory; full when its capacity is what it uses.
final class MemoryPlace: StorageBackendPlace {
  let backend = InMemoryStorageBackend()
  let abilities: [StorageBackendConformance.Ability] = [.fillUp]
  private let isNew = Mutex(true)

  func open() throws(StorageBackendError) -> any StorageBackend {
    if isNew.withLock({ isNew in
      defer { isNew = false }
      return isNew
    }) {
      return backend
    }
    try backend.reopen()
    return backend
  }
  func setFull(_ isFull: Bool) { backend.setCapacity(isFull ? backend.used : nil) }
  func destroy() { backend.close() }
}

/// The descriptors with which this process has a file open.
func openDescriptors(_ path: String) -> [Int32] {
  var buffer = [CChar](repeating: 0, count: 4096)
  return (Int32(3)..<4096).filter { number in
    let count = readlink("/proc/self/fd/\(number)", &buffer, buffer.count)
    return String(decoding: buffer[..<max(0, count)].map { UInt8(bitPattern: $0) }, as: UTF8.self) == path
  }
}

/// A directory; on a small file system of its own for the checks that fill it.
final class FilePlace: StorageBackendPlace {
  static let fileSystemSize: UInt64 = 48 << 20
  let directory: TemporaryDirectory
  let abilities: [StorageBackendConformance.Ability]
  private struct Saved {
    var number: Int32
    var original: Int32
  }
  /// The real descriptors of files whose syncs fail.
  private let saved = Mutex<[StorageFile: [Saved]]>([:])

  init(onOwnFileSystem: Bool) throws {
    directory = try TemporaryDirectory(mounting: onOwnFileSystem ? FilePlace.fileSystemSize : nil)
    abilities = directory.isMounted ? [.failSyncs, .fillUp] : [.failSyncs]
  }
  var path: String { "\(directory.path)/node" }
  func open() throws(StorageBackendError) -> any StorageBackend { try FileStorageBackend(directory: path) }

  /// Fills the file system to the last byte with a file of ours, or removes that.
  func setFull(_ isFull: Bool) throws {
    let filler = "\(directory.path)/filler"
    if !isFull {
      // First its space: a process that another test starts just now may have inherited the descriptor.
      truncate(filler, 0)
      unlink(filler)
      return
    }
    let descriptor = Glibc.open(filler, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
    defer { close(descriptor) }
    let block = [UInt8](repeating: 1, count: 64 << 10)
    var step = block.count
    for _ in 0..<4 * Int(FilePlace.fileSystemSize) / block.count {
      if write(descriptor, block, step) <= 0 {
        if errno != ENOSPC { throw TestFailure("filling up: errno \(errno)") }
        if step == 1 { return }
        step = step > 4096 ? 4096 : 1
      }
    }
    throw TestFailure("the file system does not fill up")
  }
  /// Puts a pipe, whose fdatasync fails, in place of the file behind the backend's back.
  func setSyncsFail(_ fail: Bool, of file: StorageFile) throws { try setFails(fail, of: file, around: false) }
  /// The same for the descriptors that go around the page cache, or for all others.
  ///
  /// - Throws: when the file has none of them open.
  func setFails(_ fail: Bool, of file: StorageFile, around: Bool) throws {
    try saved.withLock { saved in
      guard fail else {
        for entry in saved.removeValue(forKey: file) ?? [] {
          dup2(entry.original, entry.number)
          close(entry.original)
        }
        return
      }
      let numbers = descriptors(of: file, around: around)
      if numbers.isEmpty { throw TestFailure("\(file) is not open") }
      var ends: [Int32] = [0, 0]
      guard pipe(&ends) == 0 else { throw TestFailure("no pipe: errno \(errno)") }
      defer { for end in ends { close(end) } }
      for number in numbers {
        saved[file, default: []].append(Saved(number: number, original: dup(number)))
        guard dup2(ends[1], number) == number else { throw TestFailure("no second pipe: errno \(errno)") }
      }
    }
  }
  /// By how they were opened: their numbers say nothing, as tests that run beside this one open and close files, too.
  private func descriptors(of file: StorageFile, around: Bool) -> [Int32] {
    // O_DIRECT, which Swift does not import: the one of these two bits that this processor does not use for
    // directories.
    let direct = (0o40000 | 0o200000) & ~O_DIRECTORY
    return openDescriptors("\(path)/\(file)").filter { (fcntl($0, F_GETFL) & direct != 0) == around }
  }
  func destroy() {}
}

/// A faulty backend around any base; the base stays open when the decorator closes.
final class FaultyPlace<Base: StorageBackend>: StorageBackendPlace {
  let abilities: [StorageBackendConformance.Ability] = [.losePower, .fillUp, .failSyncs]
  private let makeBase: @Sendable () throws(StorageBackendError) -> Base
  /// Whether a loss of power opens the base anew, too.
  private let reopensBase: Bool
  private let forgets: Bool
  private let current = Mutex<FaultyStorageBackend<Base>?>(nil)

  init(
    reopensBase: Bool, forgets: Bool, _ makeBase: @escaping @Sendable () throws(StorageBackendError) -> Base
  ) {
    self.reopensBase = reopensBase
    self.forgets = forgets
    self.makeBase = makeBase
  }
  var faulty: FaultyStorageBackend<Base>? { current.withLock { $0 } }

  func open() throws(StorageBackendError) -> any StorageBackend {
    if let faulty {
      try faulty.reopen()
      return faulty
    }
    let made = FaultyStorageBackend(try makeBase(), seed: 1)
    current.withLock { $0 = made }
    return made
  }
  func losePower(seed: UInt64) throws -> any StorageBackend {
    guard let faulty else { return try open() }
    var generator = DeterministicGenerator(seed: seed)
    faulty.crash(using: &generator, seed % 4 == 3 ? .dropAll : .random)
    faulty.close()
    if reopensBase {
      faulty.base.close()
      current.withLock { $0 = nil }
    }
    return try open()
  }
  func setFull(_ isFull: Bool) throws { faulty?.setFull(isFull) }
  func setSyncsFail(_ fail: Bool, of file: StorageFile) throws {
    if fail {
      faulty?.inject(
        StorageFault(
          "sync", file: file, operation: .sync, times: nil, effect: forgets ? .failAndForget : .fail(.inputOutput)))
    } else {
      faulty?.removeFaults(labelled: "sync")
    }
  }
  func destroy() { faulty?.base.close() }
}

func faultyMemoryPlace() -> FaultyPlace<InMemoryStorageBackend> {
  FaultyPlace(reopensBase: false, forgets: true) { () throws(StorageBackendError) in InMemoryStorageBackend() }
}
