import BorealisClusterModel
import BorealisCore
public import BorealisEndpointResolver

/// The checks that every `EndpointResolver` has to pass.
///
/// The number in a check's name refers to a requirement of the contract in the documentation of `EndpointResolver`.
///
///     @Test(arguments: EndpointResolverConformance.checks)
///     func conforms(check: EndpointResolverConformance.Check) throws { try check.run(MyResolver()) }
public enum EndpointResolverConformance {
  /// One named check.
  public struct Check: Sendable, CustomStringConvertible {
    /// The name, beginning with the number in the contract.
    public let name: String
    let body: @Sendable (any EndpointResolver) throws -> Void

    /// Runs the check on copies of a resolver that has chosen nothing yet.
    ///
    /// - Throws: the reason why `resolver` does not pass.
    public func run(_ resolver: any EndpointResolver) throws(ConformanceFailure) {
      do { try body(resolver) } catch { throw ConformanceFailure(check: name, reason: "\(error)") }
    }
    /// The name.
    public var description: String { name }
  }

  /// All checks.
  public static let checks: [Check] = [
    Check(name: "1 the answer is a member, and nil only without members", body: answerIsAMember),
    Check(name: "2 the same value and arguments give the same answers", body: answersRepeat),
    Check(name: "3 an instance that has left gets nothing", body: leaversGetNothing),
    Check(name: "3 an instance that is new gets its share", body: newcomersGetAShare),
    Check(name: "4 no member starves", body: noMemberStarves),
  ]
}

/// Returns up to eight instances of an endpoint (its members), with random zones, roles and connection counts.
private func someMembers(_ random: inout DeterministicGenerator) -> [EndpointMember] {
  (0..<random.index(9)).map { i in
    EndpointMember(
      "i\(i * 7 % 10)", role: random.chance(1, in: 4) ? .writer : .reader, zone: ZoneID(UInt8(random.index(3))),
      connections: random.index(5))
  }
}
/// Returns `count` members without connections, assigned to zones round-robin.
private func members(_ count: Int, zones: Int) -> [EndpointMember] {
  (0..<count).map { EndpointMember("i\($0)", role: .reader, zone: ZoneID(UInt8($0 % zones))) }
}
private func someZone(_ random: inout DeterministicGenerator) -> ZoneID? {
  random.chance(1, in: 4) ? nil : ZoneID(UInt8(random.index(4)))
}

/// Counts how often each member is chosen in `times` calls.
///
/// Each choice adds a connection, and the client's zone rotates. It is unknown if `zones` is 0.
private func ask(
  _ resolver: inout any EndpointResolver, _ members: [EndpointMember], times: Int, zones: Int
) throws -> [InstanceIdentifier: Int] {
  var members = members
  var counts: [InstanceIdentifier: Int] = [:]
  for time in 0..<times {
    let answer = resolver.choose(among: members, from: zones == 0 ? nil : ZoneID(UInt8(time % zones)))
    guard let i = members.firstIndex(where: { $0.instance == answer }) else {
      throw Finding("chose \(answer?.name ?? "nil") among \(members.map(\.instance))")
    }
    members[i].connections += 1
    counts[members[i].instance, default: 0] += 1
  }
  return counts
}

private func answerIsAMember(_ resolver: any EndpointResolver) throws {
  var random = DeterministicGenerator(seed: 1)
  for round in 0..<500 {
    // Each list of members gets a fresh copy of the resolver. Other checks test a list that changes between calls.
    var resolver = resolver
    var members = someMembers(&random)
    let least = round % 5 == 4 ? 5000 : 0
    for i in members.indices { members[i].connections += least }
    let zone = someZone(&random)
    for _ in 0..<3 {
      let answer = resolver.choose(among: members, from: zone)
      try demand(
        (answer == nil) == members.isEmpty,
        "chose \(answer?.name ?? "nil") among \(members.count) members with at least \(least) connections each")
      guard let answer else { continue }
      try demand(members.contains { $0.instance == answer }, "chose \(answer), which is not among the members")
    }
  }
}

private func answersRepeat(_ resolver: any EndpointResolver) throws {
  func answers(_ seed: UInt64) -> [InstanceIdentifier?] {
    var (resolver, random) = (resolver, DeterministicGenerator(seed: seed))
    return (0..<300).map { _ in
      let members = someMembers(&random)
      return resolver.choose(among: members, from: someZone(&random))
    }
  }
  let first = answers(2)
  // Running another copy in between exposes state that is shared among copies.
  _ = answers(3)
  for _ in 0..<3 {
    try demand(answers(2) == first, "the same sequence of calls returned different results the second time")
  }
}

private func leaversGetNothing(_ resolver: any EndpointResolver) throws {
  for count in 2...6 {
    var resolver = resolver
    let all = members(count, zones: 2)
    _ = try ask(&resolver, all, times: 4 * count, zones: 2)
    for gone in all.indices {
      let rest = all.filter { $0.instance != all[gone].instance }
      let counts = try ask(&resolver, rest, times: 4 * count, zones: 2)
      try demand(counts[all[gone].instance] == nil, "chose \(all[gone].instance), which has left")
    }
    let answer = resolver.choose(among: [], from: nil)
    try demand(answer == nil, "chose \(answer?.name ?? "") after all members had left")
  }
}

private func newcomersGetAShare(_ resolver: any EndpointResolver) throws {
  for count in 2...6 {
    let all = members(count, zones: 2)
    for new in all.indices {
      var resolver = resolver
      _ = try ask(&resolver, all.filter { $0.instance != all[new].instance }, times: 4 * count, zones: 2)
      let counts = try ask(&resolver, all, times: 32 * count, zones: 2)
      try demand(counts[all[new].instance] != nil, "\(all[new].instance), which joined later, is never chosen")
      _ = try ask(&resolver, all.filter { $0.instance != all[new].instance }, times: 4 * count, zones: 2)
      let later = try ask(&resolver, all, times: 32 * count, zones: 2)
      try demand(later[all[new].instance] != nil, "\(all[new].instance), which left and returned, is never chosen")
    }
  }
}

private func noMemberStarves(_ resolver: any EndpointResolver) throws {
  var random = DeterministicGenerator(seed: 4)
  for zones in 1...3 {
    for count in 1...16 {
      var some = members(count, zones: zones)
      for _ in 0..<4 {
        var resolver = resolver
        let counts = try ask(&resolver, some, times: 32 * count * zones, zones: zones)
        let starved = some.filter { counts[$0.instance] == nil }.map(\.instance)
        let places = some.map { "\($0.instance) in \($0.zone)" }.joined(separator: ", ")
        try demand(starved.isEmpty, "of \(places), \(starved) are never chosen")
        for i in some.indices { some[i].zone = ZoneID(UInt8(random.index(zones))) }
      }
    }
  }
  var (mixed, first, second) = (members(4, zones: 2), resolver, resolver)
  let unknown = try ask(&first, mixed, times: 256, zones: 0)
  try demand(unknown.count == 4, "clients whose zone is unknown reach only \(unknown.keys.sorted()) of 4 members")
  mixed[0].role = .writer
  let counts = try ask(&second, mixed, times: 256, zones: 2)
  try demand(counts.count == 4, "of the writer i0 and three readers, only \(counts.keys.sorted()) are chosen")
}
