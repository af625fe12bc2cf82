import BorealisCore
import BorealisFileSystem
import BorealisVolume
import BorealisVolumeHost
import CBorealisFUSE

/// The memory in which a server finds the pages of the local cache, whose layout is in `local_cache.h`.
final class SharedLocalIndex: LocalDirectory {
  private let cache: SharedLocalCache
  private let memory: SharedMemory
  private var map: lc_map { lc_map(start: memory.bytes.baseAddress, chunk_count: UInt64(cache.chunksMax)) }

  /// Publishes the local cache of a volume, or returns nil if the server cannot read it.
  init?(of files: VolumeFileSystem) {
    guard let cache = files.sharedLocalCache, cache.chunkBytes == LC_CHUNK_PAGES * SIO_PAGE,
      LocalBalance.parts == LC_PARTS,
      let memory = SharedMemory("borealis-local-index", count: Int(lc_size(UInt64(cache.chunksMax))))
    else { return nil }
    (self.cache, self.memory) = (cache, memory)
    lc_initialize(map)
    cache.share(in: self)
  }
  /// The descriptors that the server inherits as 5 and 6.
  var descriptors: [Int32] { [memory.descriptor, cache.descriptor] }

  func assign(_ chunk: Int, to first: PageID?) {
    precondition(chunk < cache.chunksMax)
    lc_release(map, UInt64(chunk))
    if let first { lc_assign(map, UInt64(chunk), first.object.value, first.index / UInt64(LC_CHUNK_PAGES)) }
  }
  func publish(_ position: Int, of chunk: Int, checksum: UInt32) {
    lc_publish(map, UInt64(chunk), UInt64(position), checksum)
  }
  func withdraw(_ position: Int, of chunk: Int) { lc_withdraw(map, UInt64(chunk), UInt64(position)) }
  func takeReads(of chunk: Int, _ body: (Int) -> Void) {
    for word in 0..<LC_CHUNK_PAGES / 64 {
      var bits: UInt64 = lc_take_reads(map, UInt64(chunk), UInt64(word))
      while bits != 0 {
        body(64 * word + bits.trailingZeroBitCount)
        bits &= bits - 1
      }
    }
  }
  func takeSamples() -> LocalBalance.Samples {
    let sum: lc_counter = lc_take_counters(map)
    return LocalBalance.Samples(count: sum.reads, nanoseconds: sum.nanoseconds)
  }
  func set(share: Int) { lc_set_share(map, UInt64(share)) }
}
