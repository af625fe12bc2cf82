import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisParsing
import BorealisService
import Foundation

/// `borealis parameters`.
struct ParametersCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "parameters", abstract: "List, set and reset the server parameters of a cluster.",
    discussion: """
      Parameters belong to the cluster: run this command on any host or in any Region, and all of them and the \
      backup receive the change. A change is first tried on a temporary server, which takes a few seconds, and is \
      refused if the server does not start with it. Running instances reload what they can. For the other \
      parameters, this command and `borealis status` show which instances wait for a restart; `borealis patch` \
      restarts them.

      If the cluster is stopped, the command changes cluster.json for the next start.

      Examples:
        borealis parameters /srv/shop list
        borealis parameters /srv/shop set work_mem=64MB wal_level=logical
        borealis parameters /srv/shop reset work_mem
      """)

  enum Action: String, CaseIterable, ExpressibleByArgument { case list, set, reset }

  @Argument(help: "The cluster directory.") var directory: String
  @Argument(help: "What to do.") var action = Action.list
  @Argument(help: "NAME=VALUE for set, or NAME for reset.") var parameters: [String] = []
  @Flag(help: "Print the result as a JSON object.") var json = false

  /// The output of `--json`.
  private struct Output: Encodable {
    let revision: Int?
    let parameters: [String: String]
    let localParameters: [String: String]
    let adoptedParameters: [String: String]
    let overriddenByAlterSystem: [String]
    let pendingRestart: [String: [String]]
    let problems: [String]
  }

  func validate() throws { _ = try changes() }

  /// Returns the new values by name, with nil for a reset.
  private func changes() throws -> [String: String?] {
    guard parameters.isEmpty == (action == .list) else {
      throw ValidationError(
        action == .list
          ? "list takes no parameters" : "\(action) needs at least one \(action == .set ? "NAME=VALUE" : "NAME")")
    }
    var changes: [String: String?] = [:]
    for word in parameters {
      let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
      let name = parts[0].trimmingCharacters(in: .whitespaces).lowercased()
      guard !name.isEmpty, parts.count == (action == .set ? 2 : 1) else {
        throw ValidationError(
          "invalid argument '\(word)'; specify \(action == .set ? "NAME=VALUE, such as work_mem=64MB" : "only the name")"
        )
      }
      guard changes.updateValue(parts.dropFirst().first, forKey: name) == nil else {
        throw ValidationError("the parameter '\(name)' is specified twice")
      }
    }
    return changes
  }

  func run() throws {
    let changes = try changes()
    if !changes.isEmpty {
      try ControlClient.checkIsNotManaged(directory, insteadUse: "modify-db-cluster-parameter-group")
    }
    guard ControlClient.isRunning(directory) else { return try show(try changeFile(changes), nil, changes) }
    let client = try ControlClient(directory: directory)
    if action == .reset { noteUnset(changes, try ParameterReport(client.perform(ParameterReport.request))) }
    if !changes.isEmpty { _ = try client.perform(ParameterReport.operation(changing: changes)) }
    let report = try ParameterReport(client.perform(ParameterReport.request))
    var status: ClusterStatus?
    try client.ask(ControlRequest(.status)) { if case .status(let found) = $0 { status = found } }
    try show(report, status, changes)
  }
  /// Prints a note for each parameter that is reset but was not set, because its name may be misspelled.
  private func noteUnset(_ changes: [String: String?], _ report: ParameterReport) {
    for name in changes.keys.sorted() where report.parameters[name] == nil {
      printToStderr("note: the parameter '\(printable(name))' was not set")
    }
  }
  /// Applies the changes to the file of a cluster that is not running.
  private func changeFile(_ changes: [String: String?]) throws -> ParameterReport {
    let known = try ClusterFile.existing(in: directory)
    try known.require(.parameters)
    if action == .reset { noteUnset(changes, ParameterReport(known)) }
    try SettingsChange(in: directory) { file in
      for (name, value) in changes { file.set(ClusterFile.key(ofParameter: name), to: value) }
    }
    return ParameterReport(try ClusterFile.existing(in: directory))
  }

  private func show(_ report: ParameterReport, _ status: ClusterStatus?, _ changes: [String: String?]) throws {
    var pending: [String: [String]] = [:]
    for instance in status?.instances ?? [] {
      // An entry with a space, such as "the instance class", is not the name of a parameter.
      pending[instance.identifier] = instance.pendingRestart?.filter { !$0.contains(" ") }
    }
    pending = pending.filter { !$0.value.isEmpty }
    let problems = status?.definitionProblems ?? []
    let adopted: [String: String] = report.adopted ?? [:]
    guard !json else {
      let output = Output(
        revision: report.revision, parameters: report.parameters, localParameters: report.localParameters,
        adoptedParameters: adopted, overriddenByAlterSystem: report.overridden, pendingRestart: pending,
        problems: problems)
      return print(try JSONText.checked(output))
    }
    let all = Set(report.parameters.keys).union(report.localParameters.keys).union(pending.values.joined())
      .union(adopted.keys)
    let rows = (action == .list ? all.sorted() : changes.keys.sorted()).map { name in
      let waiting = pending.filter { $0.value.contains(name) }.keys.sorted()
      var notes: [String] = []
      if let local = report.localParameters[name] { notes.append("'\(local)' in this directory (localParameters)") }
      if adopted[name] != nil { notes.append("adopted from the source") }
      if report.overridden.contains(name) { notes.append("overridden by ALTER SYSTEM") }
      if !waiting.isEmpty { notes.append("pending restart of \(waiting.joined(separator: ", "))") }
      if notes.isEmpty { notes.append(status == nil ? "applies at the next start" : "applied") }
      return [name, report.parameters[name] ?? adopted[name] ?? "(default)", notes.joined(separator: "; ")].map(
        printable)
    }
    print(
      rows.isEmpty
        ? "All parameters have their defaults." : table(["parameter", "value", "state"], rows).joined(separator: "\n"))
    if let revision = report.revision { print("The cluster definition is at revision \(revision).") }
    if !pending.isEmpty {
      let word = ShellWord.quoted(directory)
      print("To restart the instances, run `borealis patch \(word)`.")
    }
    for problem in problems + (action == .list ? [] : status?.hostTroubles ?? []) {
      printToStderr("warning: \(problem)")
    }
  }
}
