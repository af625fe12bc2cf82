import Borealis
import BorealisSystem

/// The end of a machine's previous agent without a shutdown.
struct Interruption: Codable, Equatable, Sendable {
  /// When that agent last wrote to the disk, in nanoseconds since the Unix epoch by the machine's clock.
  let time: UInt64
  /// The term of the first leader that has sent orders since then, which is the one that posts the event.
  var term: UInt64?
}

/// Decides which events a leader posts for machines that have returned after an `Interruption`.
struct InterruptionEvents {
  /// The difference up to which the interruptions of several machines count as one.
  private static let tolerance: UInt64 = Duration.seconds(10).nanoseconds

  /// The time of each machine's interruption that has been posted.
  private var posted: [String: UInt64] = [:]

  /// Returns the messages that are due; `machines` has the names of all machines of the service.
  mutating func messages(for reports: [MachineReport], among machines: [String], term: UInt64) -> [String] {
    var due: [(time: UInt64, machine: String)] = []
    for report in reports {
      guard let found = report.interruption, found.term ?? term == term,
        posted.updateValue(found.time, forKey: report.machine.name) != found.time
      else { continue }
      due.append((found.time, report.machine.name))
    }
    due.sort { $0.time < $1.time }
    var messages: [String] = []
    while let first = due.first {
      let names: [String] = due.prefix { $0.time - first.time <= Self.tolerance }.map(\.machine).sorted()
      due.removeFirst(names.count)
      let list: String = names.joined(separator: ", ")
      let subject: String =
        names.count == 1
        ? "Machine \(list) is back. It"
        : Set(names).isSuperset(of: machines)
          ? "The service was down. All of its machines (\(list))" : "Machines \(list) are back. They"
      messages.append(
        "\(subject) had stopped without a shutdown at about \(utc(first.time)), as in a power cut or a crash")
    }
    return messages
  }
}

extension FleetDriver {
  /// Posts the interruptions; a new leader first waits for all machines, so that one event covers a power cut.
  func post(_ events: inout InterruptionEvents) {
    let reports: [MachineReport] = fleet.reports.recent().map(\.report)
    let machines: [String] = supervisor.store.current.machines.filter { $0.state != .removed }.map(\.name)
    guard
      Set(reports.map(\.machine.name)).isSuperset(of: machines) || platform.now - fleet.began > FleetView.hostTimeout
    else { return }
    for message in events.messages(for: reports, among: machines, term: fleet.term) {
      supervisor.post(message, "recovery")
    }
  }
}
