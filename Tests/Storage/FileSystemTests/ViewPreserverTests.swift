import Borealis
import BorealisTestSupport
import Testing

@Suite("Views that keep their contents while their read point moves")
struct ViewPreserverTests {
  private static let page = ModeledFiles.pageSize
  private static let tree = ObjectID(1)

  /// Runs random operations on a writer and two views, which start and advance at different times.
  private func run(seed: UInt64, isClone: Bool) throws {
    var generator = DeterministicGenerator(seed: seed)
    let world = try ViewPreserverWorld(isClone: isClone) { writer in
      for _ in 0..<50 { try writer.step(&generator) }
    }
    defer { world.stop() }
    var views = [try world.openView()]
    for step in 0..<100 {
      // New views replace old ones, which share fewer pages with the writer at every step.
      if step % 25 == 10 { views = Array(views.suffix(1)) + [try world.openView()] }
      let view = views[generator.index(views.count)]
      switch generator.index(5) {
      case 0: try view.own.step(&generator)
      case 1:
        try world.publish()
        let next = ReadPointSpace(world.reader)
        // The list of changed pages may include changes after the new read point.
        if generator.chance(1, in: 2) {
          try world.writer.step(&generator)
          try world.publish()
        }
        try view.advance(to: next)
        let differences = try view.differences()
        try #require(differences == [], "after the advance in step \(step)")
        #expect(view.readPoint == next.readPoint)
      default: try world.writer.step(&generator)
      }
      for view in views {
        let differences = try view.own.differences(in: view.own.files)
        try #require(differences == [], "after step \(step)")
      }
    }
    for view in views {
      #expect(try view.differences() == [])
      #expect(try view.remounted().check().problems == [])
    }
    #expect(try world.writer.differences(in: world.writer.files) == [])
    #expect(try world.writer.files.check().problems == [])
  }

  @Test(arguments: 1...environment("BOREALIS_PRESERVER_SEEDS", default: UInt64(3)))
  func viewsShowTheirStartAndTheirOwnChanges(seed: UInt64) throws { try run(seed: seed, isClone: false) }

  @Test func viewsOfACloneShowTheirStartAndTheirOwnChanges() throws { try run(seed: 100, isClone: true) }

  /// Returns a volume with the file `table` of 64 pages.
  private func worldWithTable() throws -> ViewPreserverWorld {
    try ViewPreserverWorld { try $0.write("table", at: 0, count: 64 * Self.page, variant: 0) }
  }

  @Test func onlyPagesThatDifferAreCopied() throws {
    let world = try worldWithTable()
    defer { world.stop() }
    let view = try world.openView()
    try world.writer.write("table", at: 5 * Self.page, count: 2 * Self.page, variant: 1)
    // These pages get the bytes that they already have.
    try world.writer.write("table", at: 20 * Self.page, count: 20 * Self.page, variant: 20 * Self.page)
    // The view cannot see these pages.
    try world.writer.write("table", at: 64 * Self.page, count: 20 * Self.page, variant: 2)
    try world.writer.write("later", at: 0, count: 20 * Self.page, variant: 3)
    try world.publish()
    let treePages = try view.changedPages().filter { $0.object == Self.tree }.count
    try view.advance()
    let copied = view.overlay.statistics.pages
    #expect(copied >= 2 && copied <= 2 + treePages)
    #expect(view.preserver.sharedBytes == UInt64(64 * Self.page))
    #expect(try view.differences() == [])
  }

  @Test(arguments: [false, true])
  func aRemovedFileIsCopiedOnlyIfTheViewStillHasIt(isRemovedFromView: Bool) throws {
    let world = try worldWithTable()
    defer { world.stop() }
    let view = try world.openView()
    if isRemovedFromView { try view.own.unlink("table") }
    try world.writer.unlink("table")
    try world.writer.files.reclaim()
    try world.publish()
    try view.advance()
    #expect((view.overlay.statistics.pages < 64) == isRemovedFromView)
    #expect(view.preserver.sharedBytes == 0)
    #expect(try view.differences() == [])
  }

  @Test(arguments: [false, true])
  func aViewWhoseOverlayIsTooSmallStaysAtItsReadPoint(removesFile: Bool) throws {
    let world = try worldWithTable()
    defer { world.stop() }
    let view = try world.openView(limit: ByteCount(UInt64(32 * Self.page)))
    let before = view.readPoint
    if removesFile {
      try world.writer.unlink("table")
      try world.writer.files.reclaim()
    } else {
      try world.writer.write("table", at: 0, count: 64 * Self.page, variant: 1)
    }
    try world.publish()
    for _ in 0..<2 {
      expectCode(.noSpace) { try view.advance() }
      #expect(view.readPoint == before)
      #expect(try view.differences() == [])
    }
    // The copies leave space for the view's own changes.
    try view.own.write("table", at: 63 * Self.page, count: 10, variant: 2)
    #expect(try view.differences() == [])
    #expect(try view.remounted().check().problems == [])
  }

  @Test func theModelDetectsADataPageThatIsMissingFromTheList() throws {
    let world = try worldWithTable()
    defer { world.stop() }
    let (faulty, correct) = (try world.openView(), try world.openView())
    try world.writer.write("table", at: 7 * Self.page + 100, count: 8, variant: 1)
    try world.publish()
    let objects = try world.writer.files.check().objects
    let changed = try faulty.changedPages().filter { objects.contains($0.object) }
    #expect(changed.map(\.index) == [7])
    try faulty.advance(omitting: changed.first)
    try correct.advance()
    #expect(try faulty.differences() == ["ta has other contents"])
    #expect(try correct.differences() == [])
  }

  @Test func theModelDetectsATreePageThatIsMissingFromTheList() throws {
    let world = try worldWithTable()
    defer { world.stop() }
    let view = try world.openView()
    try world.writer.write("later", at: 0, count: 1, variant: 1)
    try world.publish()
    // Page 0 is the superblock, and the only other page is the root of the tree.
    let changed = try view.changedPages().filter { $0.object == Self.tree && $0.index > 0 }
    #expect(changed.count == 1)
    try view.advance(omitting: changed.first)
    let differences = try? view.differences()
    #expect(differences != [])
  }
}
