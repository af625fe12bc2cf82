import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisService
import Foundation

/// `borealis events`.
struct EventsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "events", abstract: "Show the event log of a running cluster.",
    discussion: """
      In a multi-host cluster, the command merges the events of all hosts in the order of their times. It names the \
      hosts whose events are missing on standard error.
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Flag(help: "Keep printing new events until you press Ctrl-C.") var follow = false
  @Flag(help: "Show only the events of this host.") var local = false

  func run() throws {
    let client = try ControlClient(directory: directory, duringStart: true)
    if !local, (try? ClusterFile.load(from: directory))?.host != nil, try showAllHosts(client) { return }
    try client.ask(ControlRequest("events", ["follow": follow ? "yes" : "no"])) { reply in
      guard case .event(let time, let level, let text) = reply else { return }
      print(line(time: time, level: level, text: text))
      fflush(nil)
    }
  }

  /// Prints the events of all hosts, and returns false if this host cannot collect them.
  private func showAllHosts(_ client: ControlClient) throws -> Bool {
    var last: MergedEvents?
    repeat {
      let results: [String: String]
      do throws(ManagementError) {
        results = try client.perform(MergedEvents.request(after: last?.positions ?? [:]))
      } catch {
        guard error.code == .refused else { throw ControlError(error.description) }
        // A refusal after earlier replies means that the host is stopping, which ends `--follow` without an error.
        if last != nil { return true }
        printToStderr("warning: only the events of this host are shown, because it is starting")
        return false
      }
      guard let events = MergedEvents(results) else {
        throw ControlError("the events from \(directory) cannot be decoded; use --local")
      }
      for entry in events.entries {
        print(line(time: entry.time, level: entry.level, text: entry.text, host: entry.host))
      }
      fflush(nil)
      for omission in events.omissions where last?.omissions.contains(omission) != true {
        printToStderr("warning: \(omission)")
      }
      last = events
      if follow { Thread.sleep(forTimeInterval: 0.5) }
    } while follow
    return true
  }
}
