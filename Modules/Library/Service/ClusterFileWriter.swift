import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSystem
import Foundation
import Synchronization

/// Keeps `cluster.json` up to date with the cluster, and preserves the user's edits.
final class ClusterFileWriter: Sendable {
  private struct State: Sendable {
    /// The settings of the running cluster as of the last save or edit, against which `change` finds what has changed.
    var known: ClusterFile
    /// The file's contents at the start or after the last `change` or `edit`, from which a deleted file is restored.
    var written: ClusterFile
  }
  private let state: Mutex<State>
  private let directory: String
  /// Copies the file to shared storage, if the volume is there, so that another machine can take over.
  let shared: SharedDirectory?
  private let isCopyBehind = Atomic(false)
  private let isRetrying = Atomic(false)

  /// Creates a writer for a cluster that was started with the settings in `file`.
  init(_ file: ClusterFile, directory: String, shared: SharedDirectory? = nil) {
    self.shared = shared
    state = Mutex(State(known: file, written: file))
    self.directory = directory
  }
  /// Recreates the file if it is deleted, because the next start would otherwise create a new cluster.
  ///
  /// Scrubs verify it together with the other settings that a start reads. Invalid contents are only reported, because
  /// they may be a user's edit.
  func keepFile(of cluster: Cluster) {
    let settings = RequiredFile(ClusterFile.path(in: directory)) { [directory] in
      do throws(ControlError) { _ = try ClusterFile.existing(in: directory) } catch {
        throw ControlError("\(error); correct the file, or delete it so that the running cluster writes it again")
      }
    }
    let others: [RequiredFile] = ["definition", "program", "network", "blue-green", "stored"].map { name in
      RequiredFile(json: "\(directory)/\(name).json")
    }
    cluster.fleet.require([settings] + others)
    cluster.fleet.keepFiles { [weak self] in
      defer { self?.keepCopy() }
      return self?.restore() ?? []
    }
  }
  /// Copies the directory's changes to shared storage, and reports the first of consecutive failures.
  private func keepCopy() {
    guard let shared else { return }
    do throws(ControlError) {
      try shared.store()
      isCopyBehind.store(false, ordering: .relaxed)
    } catch {
      guard !shared.storage.isTaken, !isCopyBehind.exchange(true, ordering: .relaxed) else { return }
      LineWriter.errors.add(
        """
        warning: could not update the shared copy of this directory, so a takeover would use an older \
        configuration: \(error)
        """)
    }
  }
  private func restore() -> [StorageFleetEvent] {
    let path = ClusterFile.path(in: directory)
    guard access(directory, F_OK) == 0, access(path, F_OK) != 0, errno == ENOENT else { return [] }
    return state.withLock { state in
      do throws(ControlError) { try state.written.save(in: directory) } catch {
        return [.fileLost(path, reason: "\(error)")]
      }
      return [.fileRestored(path)]
    }
  }

  /// The settings as of the last change.
  var current: ClusterFile { state.withLock { $0.known } }

  /// Writes the file of a new cluster.
  func make() async throws {
    let result: Result<Void, any Error> = await onThread { [self] in
      state.withLock { state in Result { try state.known.save(in: directory) } }
    }
    try result.get()
    try await shared?.storeOnThread()
  }
  /// Applies and stores a change; durable on return.
  func change(_ change: @escaping @Sendable (inout ClusterFile) -> Void) async throws {
    // The write blocks, so it uses a thread of its own. Writes are serialized so that the newest state is written last.
    let result: Result<Void, any Error> = await onThread { [self] in
      state.withLock { state in
        var new = state.known
        change(&new)
        return Result {
          let result = try new.save(in: directory, since: state.known)
          state = State(known: new, written: result.file)
          guard let aside = result.putAside else { return }
          LineWriter.errors.add(
            """
            warning: \(aside.reason). The cluster changed and had to rewrite the file; your edits were saved in \
            \(aside.path)
            """
          )
        }
      }
    }
    try result.get()
    try await shared?.storeOnThread()
  }

  /// Edits the file as a user would, so that later calls of `change` preserve the edit; blocks.
  func edit(_ edit: (inout ClusterFile) -> Void) throws(ControlError) {
    try state.withLock { state throws(ControlError) in
      let found = try ClusterFile.load(from: directory) ?? state.written
      var edited = found
      edit(&edited)
      if edited != found { try edited.save(in: directory) }
      state.written = edited
      // If the file later becomes invalid, `change` rewrites it from `known`, so `known` must include this edit. The
      // instances, endpoints and ports in `known` are not edited, because they describe what is running.
      let running = state.known
      state.known = edited
      state.known.instances = running.instances
      state.known.endpoints = running.endpoints
      state.known.ports = running.ports
    }
  }

  /// Writes the file; durable on return.
  ///
  /// A failure is reported, and the write is repeated every few seconds.
  func save(_ cluster: Cluster) async throws {
    do { try await write(cluster) } catch {
      LineWriter.errors.add("warning: \(error)")
      if !isRetrying.exchange(true, ordering: .relaxed) {
        Task {
          repeat { try? await Task.sleep(for: .seconds(5)) } while (try? await write(cluster)) == nil
          isRetrying.store(false, ordering: .relaxed)
        }
      }
      throw ControlError(
        "the change was applied but could not be saved, so a crash would undo it: \(error); saving will be retried")
    }
  }
  /// Writes the file after each failover and each removal of an instance, until the events end.
  func save(_ cluster: Cluster, after events: AsyncStream<ClusterEvent>) async {
    for await event in events {
      switch event.kind {
      // The cluster itself removes a new reader that fails to start, and a save during that start may have put the
      // reader in the file. Errors are ignored here, because `save` reports them and retries.
      case .failoverCompleted, .instanceRemoved: try? await save(cluster)
      default: break
      }
    }
  }
  private func write(_ cluster: Cluster) async throws {
    try await change { file in
      // The cluster's status is read under the lock that `change` holds, so that the newest status is written last.
      guard let status = try? BorealisControl.wait({ await cluster.status() }), !status.instances.isEmpty else {
        return
      }
      // The size that stands for a program's scaler is kept, so that a different size always means a modification.
      let custom = file.program == nil ? [] : blocking { await cluster.instancesWithCustomScalers }
      let kept = file.instances.filter { custom.contains($0.identifier) }
      file.update(from: status, cluster.customEndpoints)
      for (i, instance) in file.instances.enumerated() {
        file.instances[i].size = (kept.first { $0.identifier == instance.identifier } ?? instance).size
      }
    }
  }
}

extension RequiredFile {
  /// Creates an optional file that must contain JSON.
  fileprivate convenience init(json path: String) {
    self.init(path) {
      guard let text = try Files.textIfPresent(of: path) else { return }
      guard (try? JSONSerialization.jsonObject(with: Data(text.utf8))) != nil else {
        throw ControlError("it is not valid JSON; correct it, or restore it from a copy")
      }
    }
  }
}
