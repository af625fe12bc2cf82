import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisInstanceHost
import BorealisSystem
import BorealisVolumeHost

// The steps of a patch (a restart with a new minor version) and of a major upgrade of a server engine.
extension Cluster {
  /// The name of the reader that `tryReader` starts; no other instance can have it, because the names that users choose
  /// cannot contain a dot.
  private static let trialName: InstanceIdentifier = "patch.trial"
  /// The time that the temporary reader may take to start.
  private static let trialTimeout = Duration.seconds(300)

  /// Tests that the installed server binaries and the current parameters work, by starting and querying a temporary
  /// reader.
  ///
  /// The reader is not listed among the cluster's instances, so no endpoint routes to it and it is not saved in the
  /// cluster file.
  package func tryReader() async throws(ClusterError) {
    guard let writer = writerToFollow, let model = ordered.first else {
      throw .refused("the cluster currently has no writer; try again after the failover")
    }
    let member = newMember(InstanceConfiguration(.reader, model.scaler, identifier: Self.trialName), as: .reader)
    let order = order(member, to: .follow(writer.epoch, upTo: writer.vdl, writer: writer.address))
    let timer = Task { [host] in
      if (try? await Task.sleep(for: Self.trialTimeout)) != nil { host.withdraw(order: order.number) }
    }
    defer {
      timer.cancel()
      activities.end(Self.trialName)
    }
    let run = try await give(order, to: nil)
    let failure = await withTimeout(milliseconds: 60_000) { [host] () -> String in
      do {
        let connection = try await host.engine(of: run)?.connect()
        defer { connection?.close() }
        return try await connection?.rows("SELECT 1", parameters: [SQLValue]()) == nil ? "it has stopped" : ""
      } catch { return "\(error)" }
    }
    await host.perform(.stop, on: run)
    guard failure != "" else { return }
    throw .engine(EngineError(.cannotStart, Self.trialName, failure ?? "it did not answer a query within a minute"))
  }

  /// Shuts all servers down, calls `body` with the volume, and starts the servers again even if `body` throws.
  ///
  /// `onStop` is called just before the servers stop, which is when the downtime begins.
  package func withStoppedServers(
    for what: String, onStop: @Sendable () -> Void, body: @Sendable (Volume) async throws -> Void
  ) async throws {
    let failure = try await serialized(what) { () async throws(ClusterError) -> (any Error)? in
      guard let writer = members.first(where: { $0.role == .writer }) else {
        throw .refused("the writer is not in this process; `borealis status` shows where it runs")
      }
      try await prepareStop(of: writer)
      onStop()
      await holdingClients {
        await stopWriter(writer)
        await stopReaders()
      }
      var failure: (any Error)?
      do {
        _ = try await openVolume(for: writer.capacity)
        guard let volume = openedVolume else { throw ClusterError.stopped }
        try await body(volume)
      } catch { failure = error }
      try await restartWriter(writer.identifier, after: what)
      return failure
    }
    if let failure { throw failure }
  }

  /// Shows the current step of a long operation in the cluster's status (`underWay`); nil removes it.
  package nonisolated func showProgress(_ text: String?) { activities.step = text }
}
