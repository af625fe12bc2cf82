import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisInstanceHost
import BorealisSystem
import BorealisVolumeHost

// The steps from which patches and major upgrades of a server engine are built.
extension Cluster {
  /// The name of the temporary reader, which no other instance can have.
  private static let trialName: InstanceIdentifier = "patch.trial"
  /// The time that the temporary reader may take to start.
  private static let trialTimeout = Duration.seconds(300)

  /// Starts a temporary reader with the installed server and the current parameters, queries it, and stops it.
  ///
  /// The reader is not a member of the cluster, so no endpoint routes to it and no file records it.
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
    let failure = await withTimeLimit(milliseconds: 60_000) { [host] () -> String in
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
  /// `onStop` is called when clients begin to wait.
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

  /// Shows the current step of a long operation in `underWay`; nil removes it.
  package nonisolated func showProgress(_ text: String?) { activities.step = text }
}
