import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisService
import BorealisSystem

extension BackupsCommand {
  /// `borealis backups repair`.
  struct Repair: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "repair", abstract: "Verify the backup of a running cluster, and repair it from the volume.",
      discussion: """
        A damaged part of a base backup is written again if its pages have not changed since, which also repairs the \
        snapshots that share it. After other damage, a new base backup makes the latest commit restorable. The exit \
        code is 0 only if no problem remains.
        """)
    @Argument(help: "The cluster directory.") var directory: String

    func run() throws {
      try checkSupport()
      let source = try BackupSource(directory, named: nil, for: .latest) { printToStderr($0) }
      _ = try source.verifyShowingProgress()
      let found = try source.summary().damage
      if found != nil { printToStderr("repairing the backup from the volume") }
      try perform(BackupOperation.repair, in: directory)
      if let found { showRepairs(of: found, remaining: try source.summary().damage) }
      let problems = try wait { try await source.history.knownProblems(source.places) }
      guard !problems.isEmpty else { return print("backup \(source.history.identifier) is intact") }
      for problem in problems { print("PROBLEM \(printable(problem))") }
      print(
        """
        This cluster's volume could not repair these problems. If you have another copy of a damaged object, put it in \
        place and repeat this command. If the backup of another cluster is named, repair that one. Otherwise, take \
        new snapshots; lost times stop being reported when they leave the retention period. Keep the damaged objects, \
        because `borealis at` and clones can still read their intact pages.
        """)
      throw ExitCode.failure
    }
    /// Fails before the long verification if the cluster cannot perform the repair.
    private func checkSupport() throws {
      var list = ManagementOperation.listOperations
      list.runsOnWriterHost = true
      let names = try ControlClient(directory: directory).perform(list)["operations"]?.split(separator: ",") ?? []
      guard !names.contains(BackupOperation.repair.name[...]) else { return }
      throw ControlError("the cluster runs a release that cannot repair its backup; restart it with this release")
    }
    private func showRepairs(of found: BackupDamage, remaining: BackupDamage?) {
      let objects = found.objects.filter { remaining?.objects.contains($0) != true }
      for name in objects { print("object \(printable(name)) was repaired, or is no longer needed") }
      let more = found.objectCount - (remaining?.objectCount ?? 0) - objects.count
      if more > 0 { print("\(more) more objects were repaired, or are no longer needed") }
      for name in found.missingSnapshots ?? [] where remaining?.missingSnapshots?.contains(name) != true {
        print("the entry of snapshot '\(printable(name))' was written again")
      }
      for name in found.snapshots where remaining?.snapshots.contains(name) != true {
        print("snapshot '\(printable(name))' can be restored again")
      }
    }
  }

  /// `borealis backups base`.
  struct Base: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "base", abstract: "Make a running cluster write a base backup now.",
      discussion: """
        A base backup normally shares its unchanged parts with the previous one. The command waits until the base \
        backup is complete. If you interrupt the command, the cluster continues.
        """)
    @Argument(help: "The cluster directory.") var directory: String
    @Flag(help: "Write all pages, so that the base backup shares no object with an earlier one.") var full = false

    func run() throws {
      try perform(BackupOperation.base(isFull: full), in: directory)
      print("the \(full ? "full " : "")base backup is complete")
    }
  }

  /// Performs an operation, and shows the progress of any base backup that the cluster writes meanwhile.
  private static func perform(_ operation: ManagementOperation, in directory: String) throws {
    let (failure, done) = (Guarded<(any Error)?>(nil), ThreadSignal())
    _ = WorkerThread {
      do { _ = try ControlClient(directory: directory).perform(operation) } catch { failure.withLock { $0 = error } }
      done.raise()
    }
    let progress = ByteProgress("written")
    while !done.wait(milliseconds: 1000) {
      // If the cluster stops, the operation reports that.
      _ = try? ControlClient(directory: directory).ask(ControlRequest(.status), within: ControlClient.timeoutSeconds) {
        if case .status(let status) = $0, let bytes = status.backup?.fullCopyBytes { progress.show(bytes) }
      }
    }
    progress.end()
    if let error = failure.withLock({ $0 }) { throw error }
  }
}

extension BackupSource {
  /// Reads the whole backup, and returns its problems.
  func verifyShowingProgress() throws -> [String] {
    let progress = ByteProgress("checked")
    defer { progress.end() }
    return try wait { try await history.verify(sources: places.places) { progress.show($0, of: $1) } }
  }
}
