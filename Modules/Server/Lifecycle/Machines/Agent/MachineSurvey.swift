import Borealis
import BorealisClusterDirectory
import BorealisCrypto
import BorealisSystem

/// Keeps the `MachineFacts` of this machine current, on threads of its own, because a mount or a key service may hang.
final class MachineSurvey: Sendable {
  private struct State {
    var facts: MachineFacts
    var probes: [String: DestinationProbe] = [:]
    var clocks: MachineClocks = MachineClocks()
  }

  private let directory: String
  private let options: LifecycleService.Options
  private let state: Guarded<State>

  init(in directory: String, _ options: LifecycleService.Options) {
    (self.directory, self.options) = (directory, options)
    state = Guarded(State(facts: MachineFacts(options: options.fingerprints)))
  }

  /// Starts the threads, which end when `isWanted` returns false.
  func start(while isWanted: @escaping @Sendable () -> Bool) {
    func every(_ milliseconds: UInt64, _ step: @escaping @Sendable () -> Void) {
      platform.startThread("machine survey") {
        while isWanted() {
          step()
          platform.sleep(milliseconds: milliseconds)
        }
      }
    }
    every(10_000) { [self] in examineInstallation() }
    if !options.keys.isEmpty { every(20_000) { [self] in examineKeys() } }
    every(1000) { [self] in
      for entry in SharedDestinations(onMachine: directory).entries {
        let probe = DestinationProbe(location: entry.location, at: platform.now)
        guard state.withLock({ $0.probes[entry.location] == nil }) else { continue }
        state.withLock { $0.probes[entry.location] = probe }
        platform.startThread("destination probe") { [self] in watch(entry.location, while: isWanted) }
      }
    }
  }

  /// Adds the facts and the time to a report that is about to be sent; it does not wait for a disk or the network.
  func complete(_ report: inout MachineReport, others: [MachineReports.Received]) {
    let peers: [MachineReports.Received] = others.filter { $0.report.machine.name != report.machine.name }
    let times: [String: UInt64] = Dictionary(
      peers.compactMap { peer in peer.wallClock.map { (peer.report.machine.name, $0) } }, uniquingKeysWith: max)
    report.facts = state.withLock { state in
      state.facts.clocksAhead = state.clocks.update(others: times, own: platform.wallClock, now: platform.now)
      state.facts.destinations = state.probes.sortedValues.map { $0.report(at: platform.now) }
      return state.facts
    }
    let isContradicted: Bool = MachineClocks.isContradicted(report, among: peers.map(\.report) + [report])
    report.facts?.hasWrongClock = isContradicted
    report.wallClock = platform.wallClock
  }

  private func examineInstallation() {
    let engines: [MachineFacts.Engine] = platform.installedEngines()
    let expiry: Int64? = options.machine.flatMap { platform.expiry(ofBundle: MachineIdentity.bundle(in: $0)) }
    state.withLock { ($0.facts.engines, $0.facts.certificateExpiry) = (engines, expiry) }
  }
  private func examineKeys() {
    let keys: [MachineFacts.Key] = Set(options.keys.values).sorted().map { reference in
      do { return .init(reference: reference, fingerprint: try platform.fingerprint(ofKey: reference)) } catch {
        return .init(reference: reference, failure: "\(error)")
      }
    }
    state.withLock { $0.facts.keys = keys }
  }

  /// Examines a destination every five seconds, for as long as the leader lists it.
  private func watch(_ location: String, while isWanted: () -> Bool) {
    while isWanted(),
      let entry = SharedDestinations(onMachine: directory).entries.first(where: { $0.location == location })
    {
      state.withLock { $0.probes[location]?.begin(at: platform.now) }
      var found = MachineFacts.Destination(location: location)
      do {
        found.marks = try marks(in: entry)
        found.lacksMark = entry.mark.map { !found.marks.contains($0) } ?? false
      } catch { found.failure = "\(error)" }
      state.withLock { [found] in $0.probes[location]?.end(with: found, at: platform.now) }
      platform.sleep(milliseconds: 5000)
    }
    state.withLock { $0.probes[location] = nil }
  }
  /// Returns the marks in a destination, after adding one to a directory for which the leader has yet to record one.
  private func marks(in entry: SharedDestinations.Entry) throws -> [String] {
    let found: [String] = try platform.marks(in: entry.location)
    guard found.isEmpty, entry.mark == nil, entry.location.hasPrefix("/") else { return found }
    try platform.add(DestinationMark(destination: entry.location, name: randomName()))
    // Of two machines that add a mark at the same time, at least one now sees both.
    return try platform.marks(in: entry.location)
  }
}

extension LifecycleService.Options {
  static func peerOption(_ region: String) -> String { "--peer \(region)" }

  /// A hash of each option that must be the same on all machines, by its name on the command line.
  var fingerprints: [String: String] {
    var values: [String: String?] = [
      "--backup-to": backupDestination.map {
        $0.contains("://") ? $0 : "/" + $0.split(separator: "/").joined(separator: "/")
      },
      "--addresses": addresses, "--replication": replication, "--endpoint-names": endpointNames,
      "--hosts-file": hostsFile.map { _ in "" }, "--storage-limit": storageLimit.map { "\($0.value)" },
      "--replace-after": "\(replaceAfter.nanoseconds)", "--enforce-sizes": ClusterScopes.enabled.map { _ in "" },
    ]
    values["--allow-extension"] = allowedExtensions?.names.joined(separator: ",")
    values["--allow-parameter"] = allowedExtensions?.parameters.joined(separator: ",")
    for (name, key) in keys { values[name == Self.defaultKey ? "--key" : "--key \(name)"] = key }
    for (kind, name) in plugins { values["--plugin \(kind)"] = name }
    for (region, addresses) in peers { values[Self.peerOption(region)] = addresses.sorted().joined(separator: ",") }
    return values.compactMapValues { $0.map { MachineFacts.fingerprint(of: Array($0.utf8)) } }
  }
}

extension MachineFacts {
  static func fingerprint(of bytes: [UInt8]) -> String { Array(Crypto.sha256(bytes).prefix(8)).hexDigits }
}
