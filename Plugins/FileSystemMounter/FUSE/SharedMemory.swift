import BorealisCore
import BorealisSystem
import BorealisVolume
import CBorealisFUSE

/// A mapped file in memory that has no name, so that only the processes that inherit a descriptor can access it.
final class SharedMemory: FrameMemory, @unchecked Sendable {
  // `@unchecked Sendable` is safe because the mapping never changes, and its users synchronize their accesses.
  let bytes: UnsafeMutableRawBufferPointer
  let descriptor: Int32
  let readOnlyDescriptor: Int32

  init?(_ name: String, count: Int) {
    let file = borealis_create_memory(name, count)
    guard file >= 0 else { return nil }
    let readOnly = open("/proc/self/fd/\(file)", O_RDONLY | O_CLOEXEC)
    guard readOnly >= 0, let start = mmap(nil, count, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0),
      Int(bitPattern: start) != -1
    else {
      if readOnly >= 0 { close(readOnly) }
      close(file)
      return nil
    }
    // A core dump would allocate the whole file.
    madvise(start, count, MADV_DONTDUMP)
    bytes = UnsafeMutableRawBufferPointer(start: start, count: count)
    (descriptor, readOnlyDescriptor) = (file, readOnly)
  }
  deinit {
    munmap(bytes.baseAddress, bytes.count)
    close(descriptor)
    close(readOnlyDescriptor)
  }

  /// Allocates and maps a range without changing its contents; before Linux 5.14, its first use does that instead.
  func allocate(_ range: Range<Int>) {
    // Older C libraries do not declare MADV_POPULATE_WRITE.
    let (populateWrite, range): (Int32, Range<Int>) = (23, range.clamped(to: bytes.indices))
    madvise(bytes.baseAddress?.advanced(by: range.lowerBound), range.count, populateWrite)
  }
  func release(from offset: Int) { _ = borealis_punch_hole(descriptor, offset, bytes.count - offset) }
}

/// The memory with the index of the published frames and the ring of writes, whose layout is in `shared_io.h`.
final class SharedControl: FrameDirectory {
  let memory: SharedMemory
  private let frameCount: UInt64
  var map: sio_map { sio_map(start: memory.bytes.baseAddress, frame_count: frameCount) }

  init?(frames: Int) {
    guard let memory = SharedMemory("borealis-ring", count: Int(sio_size(UInt64(frames)))) else { return nil }
    (self.memory, frameCount) = (memory, UInt64(frames))
    sio_initialize(map)
  }

  func publish(
    _ frame: Int, as page: PageID, checksum: UInt32, if contents: UnsafeRawBufferPointer,
    equal expected: UnsafeRawBufferPointer
  ) {
    guard let one = contents.baseAddress, let other = expected.baseAddress, memcmp(one, other, contents.count) == 0
    else { return }
    sio_publish(map, UInt64(frame), page.object.value, page.index, checksum)
  }
  func withdraw(_ frame: Int) { sio_withdraw(map, UInt64(frame)) }
  func takeReference(_ frame: Int, for purpose: FrameReference) -> Bool {
    sio_take_reference(map, UInt64(frame), UInt32(purpose.rawValue))
  }
  func close() { sio_close(map) }
}
