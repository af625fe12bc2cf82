import BorealisCore
import BorealisVolume

// Drives the local caches of writers and readers. Their disks are slow, lose and tear writes without an error, and
// change stored bytes. Every hit must nevertheless be the version that the read has to see (I11, I8), and so must every
// page that a database server can find in the file. A page that serves as the base of a delta is checked by the nodes.
extension Simulation {
  /// A writer or a reader, reduced to the operations on its local cache.
  private struct CachingInstance {
    let disk: SimulatedLocalDisk
    let change: ((inout LocalCache) -> Void) -> Void
    let find: (PageID) -> LocalPage?
    let finish: (LocalRead, UnsafeRawBufferPointer) -> Bool?
    let review: () -> Void
    /// Compares a page with the instance's latest version of it.
    let check: (_ page: Int, _ lsn: LSN, [UInt8], _ how: String) -> Void
  }

  /// Performs one step of the local cache of every instance.
  func useLocalCaches(of open: [SimulatedWriter]) {
    for writer in open { use(instance(writer)) }
    for reader in readers { use(instance(reader)) }
  }
  /// Loads the old versions of the pages in `mtr` from the local cache, as a writer's driver does before a commit.
  func loadLocalBases(on writer: SimulatedWriter) {
    guard let disk = writer.localDisk, let process = writer.writer else { return }
    for base in process.machine.localBases(of: mtr) where localChance.chance(3, in: 4) {
      disk.contents(of: base.slot).withUnsafeBytes {
        _ = process.machine.finishLocalRead(LocalRead(of: base, contents: $0, nanoseconds: nil), $0)
      }
    }
  }

  private func newDisk() -> SimulatedLocalDisk {
    SimulatedLocalDisk(pageSize: options.pageSize, chunkPages: options.localChunkPages)
  }
  private func instance(_ writer: SimulatedWriter) -> CachingInstance {
    let disk: SimulatedLocalDisk = writer.localDisk ?? newDisk()
    writer.localDisk = disk
    return CachingInstance(
      disk: disk, change: { writer.writer?.machine.withLocalCache($0) }, find: { writer.writer?.machine.findLocal($0) },
      finish: { writer.writer?.machine.finishLocalRead($0, $1) }, review: { writer.writer?.machine.reviewLocalCache() },
      check: { [unowned self] page, _, bytes, how in
        guard !isUndecided(page, on: writer) else { return }
        bytes.withUnsafeBytes {
          headReads.completed(page, base: writer.base, epoch: writer.epoch, $0, how: how, oracle: oracle, &verdicts)
        }
      })
  }
  private func instance(_ reader: SimulatedReader) -> CachingInstance {
    let disk: SimulatedLocalDisk = reader.localDisk ?? newDisk()
    reader.localDisk = disk
    let process: ReaderProcess = reader.process
    return CachingInstance(
      disk: disk, change: { process.machine.withLocalCache($0) }, find: { process.machine.findLocal($0) },
      finish: { reader.isDead ? nil : process.machine.finishLocalRead($0, $1) },
      review: { process.machine.reviewLocalCache() },
      check: { [unowned self] page, lsn, bytes, how in
        guard process.machine.isAttached else { return }
        bytes.withUnsafeBytes {
          views.shows(page, lsn: lsn, at: reader.applied, by: reader.peer, how: how, $0, oracle: oracle, &verdicts)
        }
      })
  }

  private func use(_ instance: CachingInstance) {
    for (page, bytes) in instance.disk.readAll() {
      if let index = oracle.index(of: page) { instance.check(index, .zero, bytes, "the server's index") }
    }
    instance.change { cache in
      guard cache.chunksMax == 0 || localChance.chance(1, in: 64) else { return }
      let all: Int = oracle.pageCount / options.localChunkPages + options.objects
      cache.resize(chunks: localChance.chance(1, in: 2) ? all : localChance.index(all))
      instance.disk.truncate(chunks: cache.chunksMax)
      cache.share(in: instance.disk)
    }
    if localChance.chance(1, in: 8) { instance.review() }
    if !options.faults.isEmpty, localChance.chance(1, in: 16) {
      let (slot, byte): (Int, Int) = (localChance.index(oracle.pageCount), localChance.index(options.pageSize))
      instance.disk.slots[slot]?[byte] ^= 0x10
    }
    if !instance.disk.isWriting { beginFills(instance) }
    for _ in 0..<2 { beginLocalRead(of: localChance.index(oracle.pageCount), on: instance) }
  }

  private func diskTime() -> UInt64 {
    localChance.within(10_000...(localChance.chance(1, in: 8) ? 60_000_000 : 2_000_000))
  }
  private func beginFills(_ instance: CachingInstance) {
    var fills: [LocalFill] = []
    instance.change { fills = $0.takeFills(atMost: 1 + localChance.index(8)) }
    guard !fills.isEmpty else { return }
    instance.disk.isWriting = true
    after(diskTime()) { simulation in
      let results: [Bool] = fills.map { simulation.write($0, to: instance.disk) }
      simulation.after(simulation.diskTime()) { _ in
        instance.change { for (fill, isWritten) in zip(fills, results) { $0.finish(fill, isWritten: isWritten) } }
        instance.disk.isWriting = false
      }
    }
  }
  /// Writes a page, and returns whether the disk reports success.
  private func write(_ fill: LocalFill, to disk: SimulatedLocalDisk) -> Bool {
    let isFaulty: Bool = !options.faults.isEmpty && localChance.chance(1, in: 12)
    // A write that is lost completely leaves an older version of the same page, which is intact in itself.
    let count: Int = isFaulty ? localChance.index(2) * localChance.index(options.pageSize) : options.pageSize
    disk.slots[fill.entry.slot] = Array(fill.bytes.prefix(count) + disk.contents(of: fill.entry.slot).dropFirst(count))
    return !isFaulty || localChance.chance(2, in: 3)
  }

  private func beginLocalRead(of page: Int, on instance: CachingInstance) {
    guard let entry = instance.find(oracle.page(page)) else { return }
    let (before, afterward): (UInt64, UInt64) = (diskTime(), diskTime())
    after(before) { simulation in
      let bytes: [UInt8] = instance.disk.contents(of: entry.slot)
      let hasFailed: Bool = !simulation.options.faults.isEmpty && simulation.localChance.chance(1, in: 32)
      simulation.after(afterward) { simulation in
        let isHit: Bool? = bytes.withUnsafeBytes {
          instance.finish(LocalRead(of: entry, contents: hasFailed ? nil : $0, nanoseconds: before), $0)
        }
        guard isHit == true else { return }
        simulation.counts.reads += 1
        instance.check(page, entry.lsn, bytes, "the local cache")
      }
    }
  }
}
