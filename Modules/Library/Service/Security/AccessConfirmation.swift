import Borealis
import BorealisClusterDirectory
import BorealisCrypto
import BorealisMachines
import BorealisSystem

/// Makes a change of the access rules or of the proxy fail unless it is in effect on every host.
struct AccessConfirmation: Sendable {
  let settings: DefinitionService
  let security: SecurityService
  let proxy: ProxyService

  /// Adds the confirmation to the operations in `hooks`.
  func serve(with hooks: inout ManagementService.Hooks) {
    hooks.operations[SecurityOperation.confirmAccessName] = { arguments, _ in
      try DefinitionService.check(arguments, has: ["digest"])
      guard await digest() == arguments["digest"] else {
        throw ManagementError(.failed, "it has not received the change, or has a later one")
      }
      try await confirmHere()
      return [:]
    }
    for name in [SecurityOperation.accessName, ProxyOperation.setName] {
      guard let change = hooks.operations[name] else { continue }
      hooks.operations[name] = { arguments, cluster in
        let results = try await change(arguments, cluster)
        // A service that manages the cluster takes the problems of its proxy from the status.
        if arguments["checked"] != "false" { try await confirm(onOtherHosts: true) }
        return results
      }
    }
    let authorityName = SecretOperation.rotate(authority: "").name
    guard let rotate = hooks.operations[authorityName] else { return }
    hooks.operations[authorityName] = { arguments, cluster in
      let results = try await rotate(arguments, cluster)
      // The results name the other hosts that are behind.
      try await confirm(onOtherHosts: false)
      return results
    }
  }

  /// Identifies the settings that all hosts must have.
  private func digest() async -> String {
    let file = await settings.snapshot().accepted
    let values = ["allow", "iamCredentials", "proxy"].map { file.settings[file.key(of: $0)] }
    return Crypto.sha256(Array(StoredJSON.encode(values).utf8)).hexDigits
  }
  private func confirmHere() async throws(ManagementError) {
    if let problem = await onThread({ security.updateAccess() }) { throw ManagementError(.failed, problem) }
    try await proxy.reload()
  }
  private func confirm(onOtherHosts: Bool) async throws(ManagementError) {
    var problems: [String] = []
    do { try await confirmHere() } catch { problems.append("\(error)") }
    if onOtherHosts, let host = settings.launcher.host {
      let question = ManagementOperation(SecurityOperation.confirmAccessName, arguments: ["digest": await digest()])
      for (name, result) in await host.performOnOtherHosts(within: 20_000, { _ in question }) {
        // A host of an earlier release cannot confirm it, and applies it within a second.
        guard case .failure(let error) = result, error.reason != .unsupportedOperation else { continue }
        problems.append("host \(name) has not confirmed it: \(error)")
      }
    }
    guard !problems.isEmpty else { return }
    throw ManagementError(
      .failed,
      "the change is stored, but is not in effect everywhere yet: \(problems.joined(separator: "; ")). The cluster "
        + "keeps trying to apply it, and `borealis check` shows what is left")
  }
}
