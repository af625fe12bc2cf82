import Borealis
import BorealisConformance
import Testing

/// Mistakes that the author of a plugin is likely to make.
///
/// The raw value of each is the beginning of the name of the check that must report it, and a part of the message.
@Suite struct PlantedPluginBugTests {
  private func expect<Check: CustomStringConvertible>(
    _ finding: String, from checks: [Check], _ run: (Check) throws -> Void
  ) throws {
    let parts = finding.split(separator: "|")
    let check = try #require(checks.first { $0.description.hasPrefix(parts[0]) })
    let failure = #expect(throws: ConformanceFailure.self) { try run(check) }
    #expect(failure?.reason.contains(parts[1]) == true)
  }

  enum ScalerBug: String, CaseIterable, CapacityScaler {
    case exceedsDuringOfficeHours = "2 every|Monday at 8:00"
    case pausesOnSundays = "2 every|Sunday at 0:00"
    case followsMemoryWithoutLimit = "2 every|short of CPU and memory"
    case followsTheWriterWithoutLimit = "2 every|beside a writer of 256 ACU"
    case startsPaused = "2 the first|needs 64 MiB"

    var initial: InstanceCapacity { InstanceCapacity(acu: self == .startsPaused ? 0 : 1) }
    var bounds: ClosedRange<InstanceCapacity> { initial...InstanceCapacity(acu: 4) }
    func capacity(for load: InstanceLoad, in cluster: ClusterLoad, now: Instant) -> InstanceCapacity {
      let (hour, day) = (cluster.wallClockSeconds / 3600 % 24, cluster.wallClockSeconds / 86_400 % 7)
      switch self {
      case .exceedsDuringOfficeHours where (8..<18).contains(hour): return InstanceCapacity(acu: 40)
      case .pausesOnSundays where day == 3: return InstanceCapacity(acu: 0)
      case .followsMemoryWithoutLimit: return max(initial, InstanceCapacity(memory: load.memoryWanted, processors: 1))
      case .followsTheWriterWithoutLimit: return cluster.writer?.capacity ?? initial
      default: return initial
      }
    }
  }
  @Test(arguments: ScalerBug.allCases) func scaler(_ bug: ScalerBug) throws {
    try expect(bug.rawValue, from: CapacityScalerConformance.checks) { try $0.run(bug) }
  }

  private struct ReadersAtNoon: ReaderScaler {
    let bounds = 1...4
    func readers(for cluster: ClusterLoad, now: Instant) -> Int { cluster.wallClockSeconds / 3600 % 24 == 12 ? 8 : 1 }
  }
  @Test func readerScaler() throws {
    try expect("2 every|Monday at 12:00", from: ReaderScalerConformance.checks) { try $0.run(ReadersAtNoon()) }
  }

  enum ResolverBug: String, CaseIterable {
    case refusesBusyMembers = "1 |at least 5000 connections"
    case fallsBackToItsLastChoice = "3 an instance that has left|after all members had left"
    case excludesFailedMembersPermanently = "3 an instance that is new|left and returned"
    case takesTheFirstWithoutAZone = "4 |zone is unknown"
    case avoidsTheWriter = "4 |the writer i0"
  }
  private struct Resolver: EndpointResolver {
    let bug: ResolverBug
    var base = RoundRobinResolver()
    var last: InstanceIdentifier?
    var known: Set<InstanceIdentifier> = []
    var failed: Set<InstanceIdentifier> = []

    mutating func choose(among members: [EndpointMember], from zone: ZoneID?) -> InstanceIdentifier? {
      known.formUnion(members.map(\.instance))
      failed.formUnion(known.subtracting(members.map(\.instance)))
      var preferred = members
      switch bug {
      case .refusesBusyMembers: return base.choose(among: members.filter { $0.connections < 1000 }, from: zone)
      case .fallsBackToItsLastChoice: if members.isEmpty { return last }
      case .excludesFailedMembersPermanently: preferred = members.filter { !failed.contains($0.instance) }
      case .takesTheFirstWithoutAZone: if zone == nil { return members.first?.instance }
      case .avoidsTheWriter: preferred = members.filter { $0.role == .reader }
      }
      last = base.choose(among: preferred.isEmpty ? members : preferred, from: zone)
      return last
    }
  }
  @Test(arguments: ResolverBug.allCases) func resolver(_ bug: ResolverBug) throws {
    try expect(bug.rawValue, from: EndpointResolverConformance.checks) { try $0.run(Resolver(bug: bug)) }
  }

  enum PolicyBug: String, CaseIterable, ReplicationPolicy {
    case generatesItsName = "1 |the name changed"
    case storesNoPages = "1 |no copy stores pages"
    case takesNodeNumbersForIndexes = "2 a rule depends|the loss of zone"
    case requiresZoneZero = "4 all members|has no quorum"
    case placesACopyInEveryZone = "5 placement gives|4 members were placed for 3 slots"

    var name: String { self == .generatesItsName ? "test-\(UInt64.random(in: 0 ... .max))" : "test" }
    var slots: [CopySlot] { (0..<3).map { CopySlot(zone: $0, kind: self == .storesNoPages ? .tail : .full) } }
    func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
      var rule = MajorityPolicy().rule(for: active, of: members)
      let home = active.filter(members) { $0.zone == ZoneID(0) }
      if self == .requiresZoneZero { rule.write.append([Threshold(1, of: home)]) }
      return rule
    }
    func zoneLostRule(for survivors: MemberSet, of members: [SegmentMember]) -> QuorumRule? {
      guard self == .takesNodeNumbersForIndexes else { return nil }
      let left = survivors.filter(members) { Int($0.node.value) < members.count }
      return MajorityPolicy().rule(for: left, of: members)
    }
    func place(group: ProtectionGroupID, over nodes: [NodePlacement]) throws(ReplicationPolicyError) -> [SegmentMember]
    {
      guard self == .placesACopyInEveryZone else { return try placeRoundRobin(group: group, over: nodes) }
      let slots = CopySlot.full(copiesPerZone: 1, zones: max(3, Set(nodes.map(\.zone)).count))
      return try QuorumPolicy(name: name, slots: slots, write: 2, read: 2).place(group: group, over: nodes)
    }
  }
  @Test(arguments: PolicyBug.allCases) func policy(_ bug: PolicyBug) throws {
    try expect(bug.rawValue, from: ReplicationPolicyConformance.checks) { try $0.run(bug) }
  }
}
