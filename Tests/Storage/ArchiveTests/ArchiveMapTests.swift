import BorealisArchive
import BorealisCore
import Testing

@Suite struct ArchiveMapTests {
  private func at(_ lsn: UInt64, _ run: UInt32) -> ArchivePosition { ArchivePosition(LSN(lsn), run: run) }
  /// The time of a commit is its LSN.
  private func log(_ after: ArchivePosition, _ through: ArchivePosition) -> String {
    LogLayer(after: after, through: through, firstTime: after.lsn.value + 1, lastTime: through.lsn.value).name
  }
  private func base(_ begin: UInt64, _ end: UInt64, _ run: UInt32) -> ArchiveBase {
    ArchiveBase(begin: LSN(begin), end: LSN(end), run: run, time: end)
  }
  private func map(_ names: [String]) -> ArchiveMap { ArchiveMap(Dictionary(names.map { ($0, 100) }) { $1 }) }

  /// What a collection deletes that keeps everything from time 100 on.
  private func deleted(of names: [String], upTo head: ArchivePosition, held: ArchivePosition? = nil) -> Set<String> {
    var collection = ArchiveCollection(
      of: map(names), upTo: head, keeping: .window(since: 100, budget: .max), runs: [1, 2], inProgress: [], number: 1)
    var deleted: Set<String> = []
    while let step = collection.next() {
      if case .delete(let name) = step, names.contains(name) { deleted.insert(name) }
      guard case .readPins = step else { continue }
      collection.spare(held.map { [("s", ArchivePin($0, time: 0, owner: "s"))] } ?? [], now: 0)
    }
    return deleted
  }
  // The list of a base can land when the archiver that wrote it has been replaced.
  @Test func aBaseBeyondTheHeadKeepsItsParts() {
    let late = base(5, 15, 1)
    let names = [log(at(0, 0), at(10, 1)), log(at(10, 1), at(20, 1)), late.name, late.partName(0)]
    #expect(deleted(of: names, upTo: at(10, 1)) == [])
  }
  @Test func aListWhosePartsWereCollectedDoesNotTakeThePlaceOfAWholeBase() {
    let (whole, hollow) = (base(2, 5, 1), base(12, 15, 1))
    let layers = [log(at(0, 0), at(10, 1)), log(at(10, 1), at(20, 1)), log(at(20, 1), at(30, 2))]
    #expect(deleted(of: layers + [whole.name, whole.partName(0), hollow.name], upTo: at(30, 2)) == [hollow.name])
  }
  @Test func aSnapshotKeepsABaseWhoseListCameAfterTheCollectorsLook() {
    let names = [log(at(0, 0), at(10, 1)), base(2, 5, 1).partName(0), log(at(20, 0), at(30, 2))]
    #expect(deleted(of: names, upTo: at(30, 2)) == Set(names.prefix(2)))
    #expect(deleted(of: names, upTo: at(30, 2), held: at(8, 1)) == [])
  }
  @Test func aSnapshotInALayerThatCameAfterTheCollectorsLookKeepsTheLayersBeforeIt() {
    let (first, abandoned) = (base(2, 5, 1), log(at(10, 1), at(12, 1)))
    let names = [log(at(0, 0), at(10, 1)), first.name, first.partName(0), abandoned, log(at(10, 1), at(30, 2))]
    #expect(deleted(of: names, upTo: at(30, 2)) == [abandoned])
    #expect(deleted(of: names, upTo: at(30, 2), held: at(15, 1)) == [])
  }

  @Test func aBaseCountsFromItsEndAndNeedsTheLogFromItsBegin() {
    let layers = [log(at(0, 0), at(10, 1)), log(at(10, 1), at(20, 1)), log(at(20, 1), at(30, 1))]
    let all = map(layers + [base(5, 25, 1).name])
    #expect(all.plan(to: at(24, 1)) == nil)
    #expect(all.plan(to: at(25, 1))?.steps.map(\.upTo.value) == [25, 20, 10])
    #expect(all.without([layers[0]]).plan(to: at(30, 1)) == nil)
  }

  @Test func aCopyOfTheVolumeIsNotMixedIn() {
    // Run 2 has left run 1 at LSN 12, and run 1 has gone on in the original.
    let (shared, later) = (base(1, 1, 1), base(14, 15, 1))
    let all = map([log(at(0, 0), at(20, 1)), log(at(12, 1), at(30, 2)), shared.name, later.name])
    #expect(all.plan(to: at(30, 2))?.base == shared)
    #expect(all.plan(to: at(30, 2))?.steps.map(\.upTo.value) == [30, 12])
    #expect(all.plan(to: at(20, 1))?.base == later)
  }

  @Test func aJoinedLayerTakesThePlaceOfItsParts() {
    let small = (0..<12 as Range<UInt64>).map { log(at($0, $0 == 0 ? 0 : 1), at($0 + 1, 1)) }
    #expect(map(small).joinable(in: 1).map(\.name) == small)
    let (joined, first) = (log(at(0, 0), at(12, 1)), base(1, 1, 1))
    let all = map(small + [joined, first.name])
    #expect(all.joinable(in: 1).isEmpty)
    #expect(all.needed(upTo: at(12, 1), since: 0, budget: .max) == [joined, first.name])
  }

  @Test("I20: what is not needed is needed by no state of the window", arguments: 1...50 as ClosedRange<UInt64>)
  func retention(seed: UInt64) {
    var generator = DeterministicGenerator(seed: seed)
    var (names, positions, head, runStart): ([String], [ArchivePosition], ArchivePosition, UInt64) = (
      [], [], at(0, 0), 1
    )
    var run: UInt32 = 1
    for _ in 0..<40 {
      if generator.chance(1, in: 6) {
        run += 1
        if generator.chance(1, in: 3) { head = at(head.lsn.value + 5, 0) }
        runStart = head.lsn.value + 1
      }
      let next = at(head.lsn.value + 1 + generator.below(4), run)
      names.append(log(head, next))
      positions += ((head.lsn.value + 1)...next.lsn.value).map { at($0, run) }
      if generator.chance(1, in: 4) {
        let made = base(runStart + generator.below(next.lsn.value - runStart + 1), next.lsn.value, run)
        names += [made.name, made.partName(0)]
      }
      head = next
    }
    let (all, start) = (map(names), generator.below(head.lsn.value))
    let kept = map(Array(all.needed(upTo: head, since: start, budget: .max)))
    for position in positions where position.lsn.value >= start {
      #expect((kept.plan(to: position) != nil) == (all.plan(to: position) != nil), "\(position)")
    }
    // With no room at all the last state that can be restored stays.
    let least = map(Array(all.needed(upTo: head, since: start, budget: 0)))
    if let last = positions.last(where: { all.plan(to: $0) != nil }) { #expect(least.plan(to: last) != nil) }
    #expect(least.names(in: "base/").count <= 1)
  }
}
