import Borealis
import BorealisStorageNode
import CBorealisAllocationCounter
import Testing

/// The promise of the hot path: no heap allocation per record in the steady state, on append and ack, in all six nodes.
///
/// In a process of its own, since every thread's allocations count.
@Suite struct AllocationTests {
  #if canImport(Glibc)
    @Test("Appending a record to six nodes allocates nothing: batches allocate, records do not")
    func appending() async {
      await #expect(processExitsWith: .success) {
        // Folding is not part of it: it begins where the machine is so busy that appends come to a halt.
        let fleet = try StorageFleet.inMemory(configuration: StorageNodeConfiguration(isCoalescing: false))
        let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
        try AllocationTests.append(102_400, to: volume)
        #expect(borealis_allocations() > 1000, "nothing was counted")
        // A process that stands still sends its batches again, so the best of many short rounds counts. Each ends when
        // the writer and four nodes have done all their work.
        var perRecord = Double.infinity
        for _ in 0..<75 where perRecord >= 0.5 {
          let before = borealis_allocations()
          try AllocationTests.append(8192, to: volume)
          perRecord = Double(borealis_allocations() - before) / 8192
        }
        // Some tens for each batch, whose size depends on how busy the machine is, but which holds 512 records at
        // least. One allocation a record, anywhere, would make it 1 or more; in the nodes, 4 or more.
        #expect(perRecord < 0.5, "\(perRecord) allocations a record")
      }
    }
  #endif

  /// Appends records of 100 bytes to pages in the cache, 512 a mini-transaction.
  static func append(_ count: Int, to volume: Volume) throws {
    var transaction = MiniTransaction(pageSize: volume.metadata.pageSize)
    var payload = [UInt8](repeating: 0, count: 100)
    for i in 0..<(count / 512) {
      transaction.removeAll()
      for k in 0..<512 {
        payload.storeInteger(UInt64(i * 512 + k) &* 0x9E37_79B9_7F4A_7C15, at: 8 * (k % 8))
        transaction.write(PageID(object: ObjectID(1), index: UInt64(k)), at: 100 * (i % 40), payload)
      }
      let lsn = try volume.commit(transaction)
      if i % 8 == 7 { try volume.waitUntilDurable(lsn) }
    }
  }
}
