import Borealis
import BorealisTestSupport
import Foundation
import Testing

/// A file system with one directory, and a model that receives the same changes.
struct ModeledFiles {
  static let pageSize = 2048
  /// The names are long, so that the tree has several pages.
  static let names = (0..<14).map { "\($0)" + String(repeating: "n", count: 200) }
  private static let fileBytesMax = 10 * pageSize
  private static let noise: Data = {
    var generator = DeterministicGenerator(seed: 1)
    return (0..<32_768).map { _ in generator.next() }.withUnsafeBytes { Data($0) }
  }()
  static var options: FileSystemOptions {
    var options = FileSystemOptions()
    (options.reclaiming, options.discardPagesSmall, options.discardPagesMax) = (.byHand, 3, 4)
    return options
  }

  let files: VolumeFileSystem
  var model: [String: Data] = [:]

  /// Writes pseudorandom bytes that depend on `variant`, and creates the file if necessary.
  mutating func write(_ name: String, at offset: Int, count: Int, variant: Int) throws {
    let bytes = Self.noise.subdata(in: variant..<variant + count)
    try change(name) { files, file, data in
      try files.write(file, at: UInt64(offset), [UInt8](bytes))
      data.append(Data(count: max(0, offset + count - data.count)))
      data.replaceSubrange(offset..<offset + count, with: bytes)
    }
  }
  mutating func unlink(_ name: String) throws {
    try files.unlink(FileName(name), in: .root)
    model[name] = nil
  }
  private mutating func resize(_ name: String, to size: Int) throws {
    try change(name) { files, file, data in
      try files.truncate(file, to: UInt64(size))
      data = data.subdata(in: 0..<min(size, data.count)) + Data(count: max(0, size - data.count))
    }
  }
  private mutating func punchHole(_ name: String, at offset: Int, count: Int) throws {
    try change(name) { files, file, data in
      try files.punchHole(file, at: UInt64(offset), count: UInt64(count))
      if offset < data.count { data.resetBytes(in: offset..<min(data.count, offset + count)) }
    }
  }
  private mutating func change(_ name: String, _ body: (VolumeFileSystem, OpenFile, inout Data) throws -> Void) throws {
    let file = try files.file(at: "/" + name, .openExisting)
    var data = model[name] ?? Data()
    try body(files, file, &data)
    model[name] = data
    try files.close(file)
  }

  /// Performs one random operation.
  mutating func step(_ generator: inout DeterministicGenerator) throws {
    let (name, other) = (Self.names[generator.index(Self.names.count)], Self.names[generator.index(Self.names.count)])
    let unit = generator.chance(1, in: 2) ? Self.pageSize : 1
    let offset = generator.index(Self.fileBytesMax / unit) * unit
    let count = (1 + generator.index((Self.fileBytesMax - offset) / unit)) * unit
    switch generator.index(14) {
    case 0, 1: try resize(name, to: offset)
    case 2: try resize(name, to: 0)
    case 3, 4: try punchHole(name, at: offset, count: count)
    case 5 where model[name] != nil: try unlink(name)
    case 6 where model[name] != nil && name != other:
      try files.rename(FileName(name), in: .root, to: FileName(other), in: .root)
      let data = model.removeValue(forKey: name)
      model[other] = data
    case 7: try files.reclaim()
    default: try write(name, at: offset, count: count, variant: generator.index(100_000))
    }
  }

  /// Describes how the names, sizes and contents of a file system differ from the model.
  func differences(in shown: VolumeFileSystem) throws -> [String] {
    let listed = try shown.list(.root).map(\.name.description).sorted()
    guard listed == model.keys.sorted() else { return ["the names are \(listed.map { $0.prefix(2) })"] }
    var found: [String] = []
    for (name, data) in model {
      let attributes = try shown.lookup(FileName(name), in: .root)
      if attributes.size != UInt64(data.count) {
        found.append("\(name.prefix(2)) has \(attributes.size) bytes instead of \(data.count)")
      } else if try Data(shown.contents(attributes.inode)) != data {
        found.append("\(name.prefix(2)) has other contents")
      }
    }
    return found
  }
}

/// A preserved view, whose model knows only the files at its start and the view's own changes.
final class PreservedView {
  let overlay: OverlaySpace
  let preserver: ViewPreserver
  var own: ModeledFiles
  private let reader: VolumeReaderHost

  fileprivate init(_ reader: VolumeReaderHost, model: [String: Data], limit: ByteCount, in directory: String) throws {
    let spill = try SpillFile(in: directory, pageSize: reader.pageSize)
    let overlay = OverlaySpace(on: ReadPointSpace(reader), limit: limit, spill: spill)
    let files = try VolumeFileSystem.mount(overlay, options: ModeledFiles.options)
    self.reader = reader
    self.overlay = overlay
    preserver = try ViewPreserver(files, on: overlay)
    own = ModeledFiles(files: files, model: model)
  }

  var readPoint: LSN { (overlay.base as? ReadPointSpace)?.readPoint ?? .zero }
  /// Returns the pages that the writer has changed since the view's read point.
  func changedPages() throws -> [PageID] { try #require(reader.pagesChanged(after: readPoint)) }
  /// Moves the view to `next`, or to the reader's position, and conceals the change of the page `omitted`.
  func advance(to next: ReadPointSpace? = nil, omitting omitted: PageID? = nil) throws {
    let base = next ?? ReadPointSpace(reader)
    try preserver.advance(to: base, changed: try changedPages().filter { $0 != omitted })
  }
  /// Mounts the view again, because the cache of the first mount would hide a wrong page of the tree.
  func remounted() throws -> VolumeFileSystem {
    try own.files.syncAll()
    return try VolumeFileSystem.readOnly(on: overlay)
  }
  /// Describes how a new mount of the view differs from the model.
  func differences() throws -> [String] { try own.differences(in: remounted()) }
}

/// A writer and a reader host on a volume of six storage nodes in memory.
final class ViewPreserverWorld {
  /// The pages that a clone inherits.
  private struct Origin: InheritedPages {
    let space: InMemoryPageSpace

    func page(_ page: PageID) throws(VolumeError) -> [UInt8]? {
      let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: space.pageSize, alignment: 16)
      defer { buffer.deallocate() }
      let lsn = try space.read(page, into: buffer)
      return lsn == .zero ? nil : [UInt8](buffer)
    }
    func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
      try space.pagesInUse(of: object, from: index)
    }
  }
  let reader: VolumeReaderHost
  var writer: ModeledFiles
  private let fleet: StorageFleet
  private let volume: Volume
  private let directory: TemporaryDirectory

  /// Creates a volume with the files that `fill` writes; a clone inherits all their pages.
  init(isClone: Bool = false, fill: (inout ModeledFiles) throws -> Void) throws {
    let fleet = try StorageFleet.inMemory(configuration: StorageNodeConfiguration(pageSize: ModeledFiles.pageSize))
    let origin = Origin(space: InMemoryPageSpace(pageSize: ModeledFiles.pageSize))
    var access = fleet.access
    access.openInherited = { _ in origin }
    let volume = try Volume.create(on: access, options: VolumeOptions(policy: .aurora))
    var first: any WritablePageSpace = volume
    if isClone { first = origin.space }
    var writer = ModeledFiles(files: try VolumeFileSystem.format(on: first, options: ModeledFiles.options))
    try fill(&writer)
    try writer.files.syncAll()
    if isClone {
      try volume.inherit([1])
      let files = try VolumeFileSystem.mount(volume, options: ModeledFiles.options)
      writer = ModeledFiles(files: files, model: writer.model)
    }
    self.fleet = fleet
    self.volume = volume
    self.writer = writer
    directory = try TemporaryDirectory()
    reader = try VolumeReaderHost(of: volume, timeoutMilliseconds: 120_000)
    reader.trackChanges()
  }
  func stop() {
    reader.close()
    volume.close()
    fleet.stop()
  }

  /// Waits until the reader host has applied all changes of the writer.
  func publish() throws {
    try writer.files.syncAll()
    let isApplied = reader.waitUntilApplied(volume.vdl, timeoutMilliseconds: 120_000)
    try #require(isApplied)
  }
  /// Opens a view of the writer's current files.
  func openView(limit: ByteCount = .mebibytes(64)) throws -> PreservedView {
    try publish()
    return try PreservedView(reader, model: writer.model, limit: limit, in: directory.path)
  }
}
