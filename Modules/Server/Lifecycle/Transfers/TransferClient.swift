import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

/// The connection of `borealis import` and `borealis snapshot copy` to a service; all calls block.
package struct TransferClient {
  private let directory: String
  private let leader: LeaderClient?
  private let caller: String = SystemInfo.describe(user: geteuid(), process: getpid())

  /// Connects to the service of a directory.
  package init(directory: String) throws {
    guard ServiceCheck.isService(directory) else {
      throw ControlError("\(directory) is not the directory of a service; specify the one of `borealis serve`")
    }
    self.directory = directory
    leader = try LeaderClient(directory: directory)
  }

  /// Begins an import or finds it, and follows it until the cluster no longer needs its source.
  ///
  /// A cluster that fails before it has been available is deleted, and `onDiscard` is then called. The service
  /// continues if this process ends.
  package func perform(_ order: ImportOrder, onDiscard: () -> Void = {}, onProgress: (ImportProgress) -> Void) throws {
    try leader?.status().checkAllRunThisRelease()
    var progress: ImportProgress? = try ask(.begin(order, caller: caller)).progress
    while let current = progress {
      if current.stage == .failed, try discard(current.cluster) {
        onDiscard()
        throw ControlError("the cluster was not imported: \(current.detail)")
      }
      onProgress(current)
      guard current.stage != .complete else { return }
      platform.sleep(milliseconds: 100)
      progress = try poll(.progress(cluster: current.cluster)) { problem in
        onProgress(ImportProgress(cluster: current.cluster, stage: current.stage, detail: "waiting: \(problem)"))
      }
    }
    throw ControlError("the cluster has been deleted during its import")
  }

  /// Returns whether the service has an imported cluster with a resource ID.
  package func hasImported(_ cluster: String) throws -> Bool { try ask(.progress(cluster: cluster)).progress != nil }

  /// Waits until a failed cluster is gone, and returns false if it has become available instead.
  private func discard(_ cluster: String) throws -> Bool {
    var progress: ImportProgress? = try poll(.discard(cluster: cluster)) { _ in }
    while progress?.stage == .failed {
      platform.sleep(milliseconds: 250)
      progress = try poll(.progress(cluster: cluster)) { _ in }
    }
    return progress == nil
  }

  /// Repeats a request while the service restarts or changes its leader.
  private func poll(_ request: TransferRequest, onWait: (any Error) -> Void) throws -> ImportProgress? {
    let deadline: ContinuousClock.Instant = platform.now + .seconds(600)
    while true {
      do { return try ask(request).progress } catch {
        guard platform.now < deadline else {
          throw ControlError("\(error). The import continues when the service runs; repeat this command to follow it")
        }
        onWait(error)
        platform.sleep(milliseconds: 500)
      }
    }
  }

  /// Returns where a snapshot is stored; `region` is needed only if several Regions have one of that name.
  package func locate(snapshot: String, in region: String?) throws -> SnapshotLocation {
    if let process = try leader?.status().obsoleteProcesses.first { throw ControlError(process.description) }
    guard let found = try ask(.locate(snapshot: snapshot, region: region, caller: caller)).snapshot else {
      throw ControlError("the service has sent an unexpected reply")
    }
    return found
  }

  private func ask(_ request: TransferRequest) throws -> TransferReply {
    let reply: TransferReply
    if let leader {
      guard case .lines(let lines) = try leader.ask(.change(.transfer(request))) else {
        throw ControlError("the leader has sent an unexpected reply")
      }
      reply = try StoredJSON.decode(lines.joined(), at: "the leader's reply")
    } else {
      do { reply = try ServiceCheck.ask(in: directory, ["transfer": StoredJSON.encode(request)]) } catch is ControlError
      {
        throw ControlError(ObsoleteProcess("`borealis serve`").description)
      }
    }
    if let refusal = reply.refusal { throw ControlError(refusal) }
    return reply
  }
}
