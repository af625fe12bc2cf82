import ArgumentParser
import BorealisClusterDirectory
import BorealisLifecycle
import BorealisService
import Foundation

/// `borealis logs`.
struct LogsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "logs", abstract: "Show the error logs and the slow query logs of all instances.",
    discussion: """
      The entries of the instances on this machine are merged by time. The cluster does not have to be running.

      A statement is logged as slow if it takes longer than log_min_duration_statement (PostgreSQL, off by default), \
      long_query_time (MySQL and MariaDB, 10 s by default) or `borealis up --slow-query-time` (SQLite, 1 s by default).

      Examples:
        borealis logs /srv/shop --follow
        borealis logs /srv/shop --slow --instance shop-1
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Flag(name: .shortAndLong, help: "Keep printing new entries until you press Ctrl-C.") var follow = false
  @Flag(help: "Show only slow statements.") var slow = false
  @Option(help: ArgumentHelp("Show only the entries of this instance.", valueName: "name")) var instance: String?
  @Option(help: "The number of earlier entries to show, from the last mebibyte of each log.") var count: UInt32 = 100

  func run() throws {
    var tail = LogTail(ofClusterIn: directory)
    let earlier = try tail.next()
    if let instance, let file = try ClusterFile.load(from: directory) {
      let known = Set(file.instances.map(\.identifier) + earlier.map(\.instance))
      guard known.contains(instance) else {
        throw ControlError("there is no instance '\(instance)'; use one of \(known.sorted().joined(separator: ", "))")
      }
    }
    let shown = earlier.filter(isSelected)
    if shown.isEmpty, !follow {
      printToStderr(slow ? "No slow statement has been logged." : "Nothing has been logged.")
    }
    show(shown.suffix(Int(count)))
    while follow {
      Thread.sleep(forTimeInterval: 0.25)
      show(try tail.next().filter(isSelected)[...])
    }
  }

  private func isSelected(_ entry: LogTail.Entry) -> Bool {
    (entry.isSlowQuery || !slow) && entry.instance == instance ?? entry.instance
  }
  private func show(_ entries: ArraySlice<LogTail.Entry>) {
    for entry in entries {
      for line in entry.text.replacing("\t", with: "    ").split(separator: "\n") {
        print(printable("\(entry.instance) | \(line)"))
      }
    }
    fflush(nil)
  }
}
