import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisSystem

/// Keeps `definition.json` and `cluster.json` of a running directory consistent; its instance methods block.
///
/// `definition.json` holds this directory's copy of the cluster definition. A value that has changed in `cluster.json`
/// since the last synchronization is a user's *edit*, and becomes a revision. Revisions from other hosts are written to
/// `cluster.json`.
final class DefinitionStore: Sendable {
  private struct State: Sendable {
    var current: DefinitionState
    /// The contents of `definition.json`, or nil if it has not been written.
    var saved: DefinitionState?
    /// The last valid contents of `cluster.json`.
    var file: ClusterFile
    /// The last `Snapshot` with its inputs, which is cached because several callers read `snapshot` every second.
    var last: (current: DefinitionState, file: ClusterFile, snapshot: Snapshot)?
  }
  /// The state at one moment.
  struct Snapshot: Sendable {
    let definition: ClusterDefinition
    /// The settings in effect: `cluster.json` with all revisions, and without the edits in `changes`.
    let accepted: ClusterFile
    /// The edits of `cluster.json` that have not become a revision.
    let changes: [String: String?]
    /// The keys of the settings whose initial value here differs from that of another host or Region.
    let conflicts: [String]

    /// The edits of parameters, which must be checked before they become a revision.
    var parameterChanges: [String: String?] { changes.filter { accepted.parameter(of: $0.key) != nil } }
  }
  let directory: String
  /// The contents of `cluster.json` with which the cluster starts.
  let started: ClusterFile
  /// The settings that the command line specified.
  let given: Set<String>
  /// The access to the cluster store, or nil unless the directory belongs to a host that trusts that store.
  let failover: ClusterHost.FailoverOptions?
  private let state: Guarded<State>

  private init(
    _ state: State, _ given: Set<String>, _ failover: ClusterHost.FailoverOptions?, in directory: String
  ) {
    self.directory = directory
    started = state.file
    self.given = given
    self.failover = failover
    self.state = Guarded(state)
  }

  /// Opens the store before a cluster starts, and updates its settings from the newest definition that is reachable.
  static func open(_ described: ClusterFile, given: Set<String>, in directory: String) async throws -> DefinitionStore {
    let isNew = described.isBegun == true
    var followed: (String, region: String)?
    if isNew, described.host == nil, let options = try described.regionOptions(in: directory) {
      followed = await RegionHost.definition(of: described.identifier, followedBy: options)
    }
    return try await onThread(throwing: { [followed] in
      ClusterFile.restrictAccess(in: directory) { LineWriter.errors.add($0) }
      // Every local user can write to an etcd without TLS, so without a bundle, the definition in etcd is trusted only
      // with `--insecure`. A forged definition could redirect the backup, or run programs through parameters such as
      // `archive_command`.
      let isStoreTrusted = described.bundle != nil || described.insecure == true
      let failover = isStoreTrusted ? try described.hostOptions(in: directory)?.failover : nil
      // A host must start even if etcd is unreachable. It receives the definition later, from etcd or another host.
      let text = followed?.0 ?? (try? failover?.definition(of: described.identifier))
      let newest = text.flatMap { try? ClusterDefinition($0, at: "") } ?? ClusterDefinition()
      var file = described
      if isNew, !ManagedNetwork.exists(in: directory) {
        file.inherit(from: newest, sibling: followed?.region, except: given)
      }
      let saved = isNew ? nil : try DefinitionState.load(from: directory)
      var state = saved ?? DefinitionState(file)
      state.ignoreRepeatedOptions(given, in: &file)
      // A crash may have left only one of the two files updated. `update` applies the saved definition to the settings
      // before `newest` is merged, so that the difference between the files is not mistaken for an edit.
      state.update(&file)
      state.definition.merge(newest)
      // An error such as a full disk is ignored here, because `synchronize(_:)` saves the state later. It prevents the
      // start only if `cluster.json` has to change as well.
      if !isNew, state != saved, saved != nil { try? state.save(in: directory) }
      state.update(&file)
      warnAboutIgnoredOptions(file, differsFrom: described, given: given)
      if !isNew, file != described {
        try file.save(in: directory)
        try state.save(in: directory)
      }
      return DefinitionStore(
        State(current: state, saved: state == saved ? saved : nil, file: file), given, failover, in: directory)
    })
  }
  private static func warnAboutIgnoredOptions(
    _ file: ClusterFile, differsFrom described: ClusterFile, given: Set<String>
  ) {
    let (new, old) = (file.settings, described.settings)
    for key in ClusterFile.hostSettings where given.contains(key) && new[key] != old[key] {
      LineWriter.errors.add(
        """
        warning: the option for "\(key)" is ignored, because the cluster definition has the newer value \
        \(new[key] ?? "(default)"); edit cluster.json while the host runs to change it on all hosts
        """)
    }
  }

  var snapshot: Snapshot {
    state.withLock { state in
      if let last = state.last, last.current == state.current, last.file == state.file { return last.snapshot }
      let snapshot = Snapshot(
        definition: state.current.definition, accepted: state.current.accepted(state.file),
        changes: state.current.changes(in: state.file), conflicts: state.current.conflicts(in: state.file))
      state.last = (state.current, state.file, snapshot)
      return snapshot
    }
  }

  /// Merges the definition of a peer or of the cluster store; `synchronize(_:)` stores the result.
  func merge(_ text: String, from source: String) throws(ControlError) {
    let other = try ClusterDefinition(text, at: "the cluster definition of \(source)")
    state.withLock { $0.current.definition.merge(other) }
  }
  /// Turns edits of parameters into a revision; the caller must have checked the new values.
  func record(_ changes: [String: String?]) {
    state.withLock { $0.current.record(changes, now: SystemClock.wallClock) }
  }
  /// Makes a revision of `changes`, which replace any edits of the same settings; durable on return.
  func change(_ changes: [String: String?], _ fileWriter: ClusterFileWriter) throws {
    try state.withLock { state in
      var next = state
      next.current.definition.change(changes, now: SystemClock.wallClock)
      try save(&next)
      state = next
    }
    // If `cluster.json` cannot be written now, `synchronize(_:)` reports that and tries again.
    try? fileWriter.edit { file in for (key, value) in changes { file.set(key, to: value) } }
  }

  /// Makes a revision of the edits of settings other than parameters, and writes newer revisions to `cluster.json`.
  ///
  /// - Throws: If the file is invalid, in which case its edits are not recorded, or if a file cannot be written.
  func synchronize(_ fileWriter: ClusterFileWriter) throws {
    try state.withLock { state in
      // definition.json is written first. Otherwise, a crash could leave new values only in cluster.json, where they
      // would be mistaken for a user's edits.
      try save(&state)
      var next = state
      var refusal: (any Error)?
      try fileWriter.edit { file in
        next.current.update(&file)
        next.file = file
        let changes = next.current.changes(in: file).filter { file.parameter(of: $0.key) == nil }
        do {
          if !changes.isEmpty { try file.checkSettings(in: directory) }
          next.current.record(changes, now: SystemClock.wallClock)
        } catch { refusal = ControlError("\(ClusterFile.path(in: directory)) is invalid: \(error)") }
      }
      state = next
      try save(&state)
      if let refusal { throw refusal }
    }
  }
  private func save(_ state: inout State) throws(ControlError) {
    guard state.saved != state.current else { return }
    try state.current.save(in: directory)
    state.saved = state.current
  }
}
