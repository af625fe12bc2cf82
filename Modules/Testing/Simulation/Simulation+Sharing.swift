import BorealisCore
import BorealisVolume

// Simulates a database server that reads the writer's cache through shared memory, without asking the writer. Every
// page that it can find there must be the writer's latest version (I11), and must not change while it can be found.
extension Simulation {
  /// Checks the pages that the server can read, and then publishes further ones as a mount does.
  func useSharedCache(of writer: SimulatedWriter) {
    guard let process = writer.writer else { return }
    if let directory = writer.sharedFrames { checkFrames(directory, of: writer) }
    // A mount can end and begin again while the writer keeps running.
    if writer.sharedFrames == nil || clientChance.chance(1, in: 64) { share(process, of: writer) }
    if options.world != nil, clientChance.chance(1, in: 8) { _ = process.machine.compactCache() }
    let index: Int = clientChance.index(oracle.pageCount)
    let page: PageID = oracle.page(index)
    if clientChance.chance(1, in: 4) {
      return process.machine.publishUntouched(from: page, count: min(4, options.pagesPerObject - Int(page.index)))
    }
    // The contents at the VDL stand for a read that a later write has overtaken.
    let view: Oracle.View = clientChance.chance(1, in: 4) ? .at(writer.vdl) : writer.view
    oracle.version(index, view).bytes.withUnsafeBytes { process.machine.publish(from: page, matching: $0) }
  }

  private func share(_ process: WriterProcess, of writer: SimulatedWriter) {
    let memory: SimulatedFrameMemory =
      process.machine.frameMemory as? SimulatedFrameMemory
      ?? SimulatedFrameMemory(count: max(32, options.cachePages) * options.pageSize)
    let directory: SimulatedFrameDirectory = SimulatedFrameDirectory(memory)
    if process.machine.shareCache(in: memory, directory) { writer.sharedFrames = directory }
  }

  private func checkFrames(_ directory: SimulatedFrameDirectory, of writer: SimulatedWriter) {
    for entry in directory.readAll() {
      guard let index = oracle.index(of: entry.page), !isUndecided(index, on: writer) else { continue }
      counts.reads += 1
      entry.contents.withUnsafeBytes {
        headReads.completed(
          index, base: writer.base, epoch: writer.epoch, $0, how: "shared memory", oracle: oracle, &verdicts)
      }
    }
    if let page = directory.tornPage {
      verdicts.report(.i11, "\(writer.peer) changes the frame of page \(page) while its server can read it")
    }
  }
}
