import Borealis
import BorealisClusterDirectory
import BorealisEncryption
import BorealisMachines
import BorealisSystem

/// Checks and rotates the key that wraps the data keys of a running encrypted cluster.
///
/// A rotation saves the names of the old and the new key in `cluster.json` before this process rewraps its data keys.
/// After a crash, the next start can therefore still unwrap the data keys that were left under the old key. In a
/// cluster with storage machines, the roster names the current key, and every host switches to that key.
actor KeyService {
  private let definition: DefinitionService
  private let keyring: Keyring
  private let audit: AuditTrail
  nonisolated let watch: KeyWatch
  /// The key to which this process has last switched, which `isBehind` compares with the roster's current key.
  private var applied: VolumeKey?
  private var nextRetry = Instant.zero
  private var rotationProblem: String?

  /// Starts the checks, or returns nil if the cluster is not encrypted.
  init?(_ definition: DefinitionService, _ audit: AuditTrail, onRevoked: @escaping @Sendable (KeyProviderError) -> Void)
  {
    let cluster = definition.cluster
    guard let keyring = cluster.configuration.encryption as? Keyring, keyring.keyName != nil else { return nil }
    self.definition = definition
    self.keyring = keyring
    self.audit = audit
    applied = cluster.fleet.machineKeys?.all.last.flatMap { $0.name == keyring.keyName ? $0 : nil }
    watch = KeyWatch(
      keyring,
      onChange: { problem in
        guard let problem else { return cluster.post(.keyAvailable, "the key can be used again") }
        cluster.post(.keyUnavailable, "\(problem); the cluster keeps running, but could not start again")
      }, onRevoked: onRevoked)
  }
  private var machines: MachineKeys? { definition.cluster.fleet.machineKeys }
  var problems: [String] { [rotationProblem].compactMap(\.self) + (machines?.problems ?? []) }

  /// Checks that this process can use `key`, the target of a rotation, or the current key if `key` is nil.
  func check(_ key: VolumeKey?) async throws {
    try await onThread(throwing: { [watch, directory = definition.store.directory] in
      guard let key else { return try watch.check().problem.map { throw $0 } ?? () }
      try KeyName.check(key.name, isOutside: [directory])
      try key.verify(KeyName.provider(key.name, in: directory))
    })
  }

  /// Rotates to the key `wanted`, or to the newest version of the current key if `wanted` is nil.
  ///
  /// The results name the new and the previous key, the parts of the cluster that have not switched yet (`behind`), and
  /// the owners of the backup's holds (`holds`). Those owners, such as clones, read the backup and so need the new key.
  func rotate(to wanted: String?) async throws -> [String: String] {
    let (old, machines) = (keyring.keyName ?? "", machines)
    let name = wanted ?? old
    guard wanted != nil || FileKey.named(name) == nil else {
      throw ManagementError(
        .refused,
        "the key \(name) has no versions; create another with `borealis key create FILE`, and pass it with --to")
    }
    var file = await definition.snapshot().accepted
    file.key = name
    let key = try await onThread(throwing: { [file, directory = definition.store.directory] in
      try file.checkKeyLocation(in: directory)
      let key = try VolumeKey(KeyName.provider(name, in: directory))
      try machines?.check(key)
      return key
    })
    for (host, result) in await definition.deployment.host?.performOnOtherHosts({ _ in SecurityOperation.check(key) })
      ?? []
    {
      guard case .failure(let error) = result, error.code == .refused else { continue }
      throw ManagementError(.refused, "host \(host): \(error). The key was not changed")
    }
    var behind = try await onThread(throwing: { try machines?.rotate(to: key) ?? [] })
    // One cluster can own holds both as "NAME" and as "the window of NAME", so the prefix is removed to list it once.
    let holds = Set(try await adopt(name).map { $0.trimmingPrefix("the window of ") }).sorted()
    applied = key
    let others = await definition.deployment.host?.performOnOtherHosts { _ in SecurityOperation.followKey } ?? []
    behind += others.filter { (try? $0.result.get()) == nil }.map { "host \($0.host)" }
    behind += await definition.cluster.status().nodes.filter { !$0.isRunning && machines == nil }.map {
      "storage node \($0.identifier)"
    }
    return [
      "key": name, "previous": old, "behind": behind.joined(separator: ", "), "holds": holds.joined(separator: ", "),
    ]
  }
  /// Rewraps the data keys of the cluster, its backup and its audit trail, and returns the owners of the backup's
  /// holds.
  private func adopt(_ name: String) async throws -> [String] {
    let (cluster, fileWriter, directory) = (definition.cluster, definition.fileWriter, definition.store.directory)
    try await onThread(throwing: { try fileWriter.edit { $0.setKey(name) } })
    try await fileWriter.shared?.storeOnThread()
    var holds: [String] = []
    do {
      try await onThread(throwing: { [keyring] in try keyring.rotate(to: KeyName.provider(name, in: directory)) })
      try await fileWriter.shared?.storeOnThread()
      var history = await cluster.status().backup?.history
      if history == nil { history = await onThread { BackupState.load(from: directory)?.history } }
      if let place = cluster.backupDestination, let number = history.flatMap({ UInt64($0, radix: 16) }) {
        try await BackupHistory(number, in: place).rewrapKeys()
        holds = try await BackupHistory(number, in: place).holders()
      }
      try await audit.maintainKey(rewraps: true)
    } catch {
      rotationProblem = "the key rotation is not complete: \(error); keep the former key, and repeat the rotation"
      throw ManagementError(.failed, rotationProblem ?? "")
    }
    rotationProblem = nil
    await onThread { [watch] in _ = watch.check() }
    cluster.post(.keyRotated, "the data keys are now wrapped by \(name)", fields: [.key: name])
    return holds
  }

  /// Adds keys for reading, first on the other hosts, so that this host's file names them only if all have them.
  func learn(_ names: [String], isForwarded: Bool) async throws {
    if !isForwarded, let host = definition.deployment.host {
      let operation: ManagementOperation = SecurityOperation.learnKeys(names, isForwarded: true)
      for (name, result) in await host.performOnOtherHosts({ _ in operation }) {
        if case .failure(let error) = result { throw ManagementError(.failed, "host \(name): \(error)") }
      }
    }
    let (fileWriter, directory) = (definition.fileWriter, definition.store.directory)
    try await onThread(throwing: { [keyring] in
      keyring.adoptKeys(of: try KeyName.keyring(nil, others: names, in: directory))
      try fileWriter.edit { $0.setKey($0.key, reading: names) }
    })
  }
  /// Returns the data keys of the storage nodes in this process as JSON.
  func nodeKeys() async throws -> String {
    let (keys, count): ([WrappedKey], Int) = (keyring.nodeKeys, await definition.cluster.status().nodes.count)
    guard keys.count >= count else { throw ManagementError(.failed, "one of its storage nodes does not run") }
    return StoredJSON.encode(keys)
  }

  /// Whether `follow()` is due: the storage machines have a later key, and any delay after a failed attempt has passed.
  var isBehind: Bool { machines?.all.last != applied && machines != nil && SystemClock.now >= nextRetry }
  /// Applies the key to which another host has rotated.
  func follow() async throws {
    guard let current = machines?.all.last, current != applied else { return }
    do {
      try await check(current)
      _ = try await adopt(current.name)
      applied = current
    } catch {
      nextRetry = SystemClock.now.advanced(byMilliseconds: 10_000)
      rotationProblem = "this host has not followed the key rotation: \(error)"
      throw error
    }
  }
}
