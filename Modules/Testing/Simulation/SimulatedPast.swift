import BorealisArchive
import BorealisCore
import BorealisVolume

/// A volume as it was at one archived position; each read uses only the backup objects that have not been deleted.
///
/// It replaces `PastPages` and `PastVolume`, which read pages from a backup in production.
final class SimulatedPast {
  private let sink: SimulatedSink
  private let position: ArchivePosition
  /// The backup objects needed to restore `position`, which are cached because formatting their names is slow.
  private var files: [(name: String, upTo: LSN)]?
  /// The origin from which the volume inherited pages at this position, if any.
  private(set) var activeInheritance: (inheritance: Inheritance, origin: VolumeOrigin)?
  private var inherited: SimulatedPast?
  private let sinks: SimulatedSinks
  /// The LSN at which the base backup in `files` began.
  private var begin = LSN.zero

  init(_ sink: SimulatedSink, at position: ArchivePosition, _ sinks: SimulatedSinks) throws(VolumeError) {
    (self.sink, self.position, self.sinks) = (sink, position, sinks)
    activeInheritance = try own(Inheritance.headerPage).flatMap(Self.activeInheritance)
    activeInheritance?.inheritance.plantedBug = sink.plantedBug
  }
  /// Decodes the page that names the origin of a volume's inherited pages, and returns nil if the volume inherits
  /// nothing.
  static func activeInheritance(_ header: [UInt8]) throws(VolumeError) -> (
    inheritance: Inheritance, origin: VolumeOrigin
  )? {
    guard let inheritance = try Inheritance(header: header) else { return nil }
    guard let origin = try? VolumeOrigin(decoding: inheritance.origin) else {
      throw VolumeError(.damaged, operation: "read", detail: "the origin cannot be read")
    }
    return (inheritance, origin)
  }

  /// Returns the log files, newest first, followed by the base backup.
  ///
  /// The restore is planned again if one of them has been deleted.
  private func layers() throws(VolumeError) -> [(layer: WholeLayer, upTo: LSN)] {
    func layers(of names: [(name: String, upTo: LSN)]) -> [(layer: WholeLayer, upTo: LSN)]? {
      let found = names.compactMap { name, upTo in sink.layer(name).map { ($0, upTo) } }
      return found.count == names.count ? found : nil
    }
    if let found = files.flatMap(layers) { return found }
    // A backup collection may announce objects for deletion and then keep them. If the restore needs such an object,
    // production code waits until the collection has decided. The simulator instead plans again with all objects that
    // still exist, including the announced ones.
    let plan = sink.map.plan(to: position) ?? sink.all.plan(to: position)
    begin = plan?.base.begin ?? .zero
    files = plan.map { plan in plan.steps.map { ($0.layer.name, $0.upTo) } + [(plan.base.partName(0), .max)] }
    if let found = files.flatMap(layers) { return found }
    throw VolumeError(.notFound, operation: "read", detail: "backup \(sink.history) no longer has \(position.lsn)")
  }
  /// Returns a page as the volume's own nodes stored it, or nil if it is absent.
  func own(_ page: PageID) throws(VolumeError) -> [UInt8]? {
    let found = try layers().map { layer, upTo in layer.changes(of: page).reversed().filter { $0.lsn <= upTo } }
    let changes = PageChange.needed(of: Array(found.dropLast().joined()), base: found.last?.first, begin: begin)
    do { return try PageChange.page(from: changes, size: sink.pageSize) } catch {
      throw VolumeError(.damaged, operation: "read", page: page, detail: "\(error)")
    }
  }
  private func source(_ origin: VolumeOrigin) throws(VolumeError) -> SimulatedPast {
    let found: SimulatedPast
    if let inherited {
      found = inherited
    } else {
      found = try SimulatedPast(sinks[origin.history], at: origin.position, sinks)
    }
    inherited = found
    return found
  }
  /// Returns a page as clients saw it, which may be inherited, or nil if it is absent.
  func page(_ page: PageID) throws(VolumeError) -> [UInt8]? {
    guard let (inheritance, origin) = activeInheritance else { return try own(page) }
    let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: sink.pageSize, alignment: 16)
    defer { scratch.deallocate() }
    let isOwn = try inheritance.isOwn(page, scratch: scratch) { map, buffer throws(VolumeError) in
      buffer.copyBytes(from: try own(map) ?? [UInt8](repeating: 0, count: sink.pageSize))
      return .zero
    }
    return try isOwn ? own(page) : source(origin).page(page)
  }
  /// Returns whether this backup or an inherited one has an entry for the page.
  func mayHave(_ page: PageID) throws(VolumeError) -> Bool {
    if try layers().contains(where: { $0.layer.index.entry(of: page) != nil }) { return true }
    guard let origin = activeInheritance?.origin else { return false }
    return try source(origin).mayHave(page)
  }
}
