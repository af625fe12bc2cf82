import Borealis
import BorealisSystem

/// Explains from the reports of the machines why a service has no leader.
struct MissingLeader: CustomStringConvertible {
  /// The free space below which etcd cannot allocate a file for its log.
  private static let etcdBytesMin: UInt64 = 128 << 20

  /// The recent reports, in the order of the machines' names.
  let reports: [MachineReport]
  /// The names of all known machines.
  let machines: Set<String>
  /// Whether the text may include error messages, which can name paths, keys and the backup destination.
  let quotesErrors: Bool

  var description: String {
    let silent: [String] = machines.subtracting(reports.map(\.machine.name)).sorted()
    let failing: [String] = reports.filter { $0.hasEtcdProblem == true }.map(\.machine.name)
    let disks: [String] = reports.compactMap(diskProblem)
    let exits: [String] = reports.compactMap { report in
      report.leaderFailure.map { "The leader has failed on machine \(report.machine.name)" + ending(with: $0) }
    }
    var sentences: [String] = disks + exits
    if !silent.isEmpty { sentences.append("These machines do not respond: \(silent.joined(separator: ", ")).") }
    if !failing.isEmpty {
      sentences.append("etcd does not work on these machines: \(failing.joined(separator: ", ")).")
    }
    // An empty etcd would repair neither a disk nor a leader that fails although etcd works.
    guard disks.isEmpty, exits.isEmpty || failing.count >= 2 else { return sentences.joined(separator: " ") }
    guard !sentences.isEmpty else { return "The machines respond and report no cause; try again in a few seconds." }
    for report in reports where quotesErrors {
      let exit: String? = report.problems.first { $0.hasPrefix("the etcd member") }
      if let exit { sentences.append("Machine \(report.machine.name)" + ending(with: exit)) }
    }
    if failing.count >= 2 {
      sentences.append("If two of them have lost their disks, run `borealis machine reset-etcd DIR`.")
    }
    return (["It needs the machines of two zones with their etcd members."] + sentences).joined(separator: " ")
  }

  private func diskProblem(of report: MachineReport) -> String? {
    let name: String = report.machine.name
    if let free = report.freeBytes, free < Self.etcdBytesMin, !report.canWrite || report.hasEtcdProblem == true {
      return "The disk of machine \(name) is full, with \(ByteCount(free)) left; free some space."
    }
    guard !report.canWrite else { return nil }
    let problem: String? = report.problems.first { $0.hasPrefix("it cannot write") }
    let error: String? = problem?.split(separator: ": ", maxSplits: 1).last.map { String($0) }
    return "Machine \(name) cannot write to its disk" + ending(with: error ?? "repair it")
  }
  /// Returns the end of a sentence whose cause is an error message.
  private func ending(with error: String) -> String {
    quotesErrors ? ": \(error)" + (error.hasSuffix(".") ? "" : ".") : "; `borealis check` shows why."
  }
}

extension MissingLeader {
  init(_ known: MachineReports, quotesErrors: Bool) {
    self.init(
      reports: known.recent().map(\.report), machines: Set(known.all.keys + known.identity.members.map(\.name)),
      quotesErrors: quotesErrors)
  }
}
