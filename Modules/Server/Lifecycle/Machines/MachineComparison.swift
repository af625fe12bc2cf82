import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisPostgreSQL

/// Compares the facts in the machines' reports, without any I/O.
struct MachineComparison {
  struct Difference: Equatable {
    let machine: String
    /// What differs, which stays the same while the numbers and errors in the message change.
    let topic: String
    /// The cause and the remedy, as a sentence about the machine.
    let message: String
    /// Whether the machine differs from the others, as opposed to having a fault that they may have too.
    var isComparison: Bool = true

    var finding: HealthCheck.Finding {
      (isComparison ? HealthCheck.machineDiffers : HealthCheck.machineProblem).finding(message, subject: machine)
    }
  }
  private typealias Machine = (name: String, facts: MachineFacts)
  /// A machine whose value differs from that of `other`; it is outvoted if most machines have the value of `other`.
  private typealias Dissent = (machine: String, other: String, isOutvoted: Bool)

  private let reports: [MachineReport]
  private let machines: [Machine]

  /// Takes the reports of the machines that respond; those without facts are not compared.
  init(_ reports: [MachineReport]) {
    self.reports = reports.filter { $0.facts != nil }.sorted { $0.machine.name < $1.machine.name }
    machines = self.reports.compactMap { report in report.facts.map { (report.machine.name, $0) } }
  }

  /// Returns all differences; `marks` has the recorded mark of each backup destination.
  func differences(marks: [String: String], now: UInt64) -> [Difference] {
    clocks + destinations(marks) + keys + options + missingEngines + olderEngines + certificates(now: now)
  }
  /// Returns whether a machine cannot use a key, or has another one than most machines under the same reference.
  func lacksKey(_ reference: String, on machine: String) -> Bool {
    machines.first { $0.name == machine }?.facts.keys.contains { $0.reference == reference && $0.failure != nil }
      == true
      || dissent(aboutKey: reference).contains { $0.machine == machine && $0.isOutvoted }
  }
  /// The machines that would behave differently from the others as the leader, or could not start one.
  var deviatingMachines: Set<String> { Set((keys + options + missingEngines).map(\.machine)) }

  private static func dissent(among values: [(machine: String, value: String?)]) -> [Dissent] {
    let majority: (machine: String, value: String?)? = values.first { one in
      2 * values.count { $0.value == one.value } > values.count
    }
    return values.compactMap { one in
      guard let other = majority ?? values.first(where: { $0.value != one.value }), other.value != one.value else {
        return nil
      }
      return (one.machine, other.machine, majority != nil)
    }
  }
  private static func difference(_ machine: String, _ topic: String, _ text: String, isComparison: Bool = true)
    -> Difference
  {
    Difference(machine: machine, topic: topic, message: "Machine \(machine) \(text)", isComparison: isComparison)
  }

  // MARK: Clocks and certificates

  private var clocks: [Difference] {
    reports.compactMap { own in
      for other in reports where !other.hasWrongClock {
        guard let lead = MachineClocks.lead(of: own, over: other) else { continue }
        return Self.difference(
          own.machine.name, "clock",
          "has a clock that is \(duration(Double(abs(lead)))) \(lead > 0 ? "ahead of" : "behind") that of machine "
            + "\(other.machine.name); synchronize the clocks of all machines, for example with NTP")
      }
      return nil
    }
  }
  private func certificates(now: UInt64) -> [Difference] {
    machines.compactMap { name, facts in
      let seconds: Int64 = Int64(now / 1_000_000_000)
      guard let expiry = facts.certificateExpiry, expiry <= seconds + Int64(Certificate.warningDays) * 86_400 else {
        return nil
      }
      return Self.difference(
        name, "certificate",
        "has a certificate bundle that \(expiry > seconds ? "expires" : "expired") on \(Certificate.date(expiry)); "
          + "renew it with `borealis certs`, and install the new file with `borealis join`", isComparison: false)
    }
  }

  // MARK: Backup destinations

  private func destinations(_ marks: [String: String]) -> [Difference] {
    machines.flatMap { name, facts in
      facts.destinations.compactMap { own -> Difference? in
        let topic: String = "destination \(own.location)"
        if let failure = own.failure {
          let text: String = "cannot use the backup destination \(own.location): \(failure)"
          return Self.difference(name, topic, text, isComparison: false)
        }
        return problem(of: own, mark: marks[own.location]).map { Self.difference(name, topic, $0) }
      }
    }
  }
  private func problem(of own: MachineFacts.Destination, mark: String?) -> String? {
    let all: [MachineFacts.Destination] = machines.flatMap(\.facts.destinations).filter { $0.location == own.location }
    guard let mark else {
      guard !own.marks.isEmpty, all.count(where: { !$0.marks.isEmpty }) >= 2, Catalog.sharedMark(among: all) == nil
      else { return nil }
      return "shares the backup destination \(own.location) with no other machine, so its backups would be lost with "
        + "it; mount the same shared directory there on all machines"
    }
    guard own.lacksMark else { return nil }
    let text: String =
      "does not see the service's backup destination in \(own.location), so backups stall while it runs a writer; "
      + "mount the shared directory there"
    guard all.allSatisfy(\.lacksMark) else { return text }
    let path: String = ShellWord.quoted(DestinationMark(destination: own.location, name: mark).path)
    return text + ". If that directory is lost for good, mount an empty one on all machines, and run "
      + "`install -D /dev/null \(path)` on one of them as the user of the service"
  }

  // MARK: Keys and options

  private func dissent(aboutKey reference: String) -> [Dissent] {
    Self.dissent(
      among: machines.compactMap { name, facts in
        facts.keys.first { $0.reference == reference }?.fingerprint.map { (name, $0) }
      })
  }
  private var keys: [Difference] {
    let failing: [Difference] = machines.flatMap { name, facts in
      facts.keys.compactMap { key in
        key.failure.map {
          Self.difference(name, "key \(key.reference)", "cannot use a key: \($0)", isComparison: false)
        }
      }
    }
    return failing
      + Set(machines.flatMap { $0.facts.keys.map(\.reference) }).sorted().flatMap { reference in
        dissent(aboutKey: reference).map {
          Self.difference(
            $0.machine, "contents of \(reference)",
            "has another key in \(reference) than machine \($0.other); give all machines the key with which the "
              + "service was created")
        }
      }
  }
  private var options: [Difference] {
    Set(machines.flatMap(\.facts.options.keys)).sorted().flatMap { option in
      let values: [(machine: String, value: String?)] = machines.map { ($0.name, $0.facts.options[option]) }
      func has(_ machine: String) -> Bool { values.contains { $0.machine == machine && $0.value != nil } }
      return Self.dissent(among: values).map {
        let cause: String =
          switch (has($0.machine), has($0.other)) {
          case (false, _): "lacks the option \(option), which machine \($0.other) has"
          case (_, false): "has the option \(option), which machine \($0.other) lacks"
          default: "has another value of the option \(option) than machine \($0.other)"
          }
        return Self.difference(
          $0.machine, "option \(option)",
          "\(cause); give `borealis serve` the same options on all machines, and restart it where they have changed")
      }
    }
  }

  // MARK: Engines

  /// The newest server of each series, with the first machine that has it.
  private var newestEngines: [(machine: String, engine: MachineFacts.Engine)] {
    var newest: [(machine: String, engine: MachineFacts.Engine)] = []
    for (name, facts) in machines {
      for engine in facts.engines ?? [] {
        if let index = newest.firstIndex(where: { $0.engine.title == engine.title }) {
          if newest[index].engine.precedes(engine) { newest[index] = (name, engine) }
        } else {
          newest.append((name, engine))
        }
      }
    }
    return newest
  }
  private var missingEngines: [Difference] {
    newestEngines.flatMap { other, engine in
      machines.filter { $0.facts.engines?.contains { $0.title == engine.title } == false }.map {
        Self.difference(
          $0.name, "engine \(engine.title)",
          "lacks \(engine.title), which machine \(other) has, so it cannot run such a cluster; install the same "
            + "database servers on all machines")
      }
    }
  }
  private var olderEngines: [Difference] {
    newestEngines.flatMap { other, engine in
      machines.compactMap { name, facts in
        facts.engines?.first { $0.title == engine.title && $0.precedes(engine) }.map {
          Self.difference(
            name, "version of \(engine.title)",
            "has version \($0.version) of \(engine.title), but machine \(other) has \(engine.version)"
              + "\($0.consequence(ofPreceding: engine)); update its package")
        }
      }
    }
  }
}

extension MachineFacts.Engine {
  /// A name such as `PostgreSQL 17`.
  fileprivate var title: String { "\(EngineKind.all.first { $0.name == name }?.title ?? name) \(series)" }
  /// Returns a clause for a newer version after whose first write this one must not write, or else nothing.
  fileprivate func consequence(ofPreceding other: Self) -> String {
    guard name == "postgresql", let floor = MinorVersion(other.version)?.floor, let own = MinorVersion(version),
      own < floor
    else { return "" }
    return ", so it cannot run the writer of a cluster that \(floor) or later has written to, and the other writers "
      + "stay on the older version until two zones have the newer one"
  }
  fileprivate func precedes(_ other: Self) -> Bool {
    let numbers: [[Int]] = [version, other.version].map { $0.split { !$0.isNumber }.compactMap { Int($0) } }
    return numbers[0].lexicographicallyPrecedes(numbers[1])
  }
}
