import BorealisComputeEngine
import BorealisFileSystem
import BorealisSystem

// Removing the replication slots, publications and settings that a blue/green deployment has left in a database. A
// clone, a restore or a backtrack can bring them into a cluster that is not part of any deployment.
extension BlueGreenServer {
  /// Returns whether a stopped server's files contain a deployment's replication slots or its read-only setting.
  ///
  /// Production has the slots, and the standby has `default_transaction_read_only`. If the files contain neither, a
  /// starting writer skips the queries of `removeRemains`, which shortens a failover. Read errors are ignored here,
  /// because the server reads the same files when it starts, and would then fail.
  static func mayHaveRemains(on files: VolumeFileSystem) -> Bool {
    let data = "/\(ServedDatabase.folder)"
    let slots = (try? files.all(of: files.attributes(at: data + "/pg_replslot").inode)) ?? []
    let settings = (try? files.read(files.file(at: data + "/postgresql.auto.conf"), at: 0, count: 1 << 16)) ?? []
    return slots.contains { $0.name.bytes.starts(with: name.utf8) }
      || String(decoding: settings, as: UTF8.self).contains("default_transaction_read_only")
  }
  /// Removes a deployment's objects and makes the server writable, or returns false if it has no such objects.
  @discardableResult
  package static func removeRemains(_ client: AdminClient) throws(SQLError) -> Bool {
    let hasSlots = try !client.run("SELECT FROM \(ownSlots)").isEmpty
    guard try isPublished(nil, client) || hasSlots else { return false }
    let server = try BlueGreenServer(client)
    try server.tearDown()
    try server.setReadOnly(false)
    return true
  }
}

extension ServerStarter {
  /// Runs `removeRemains` on a new writer before it gets clients, unless its cluster is part of a deployment; blocks.
  func removeRemainsOfDeployment(from server: PostgreSQLServer) {
    guard !engine.options.isInDeployment() else { return }
    do throws(SQLError) { try BlueGreenServer.removeRemains(AdminClient(server.ownTarget(for: .role))) } catch {
      onLog(
        "[\(getpid())] borealis WARNING:  the data is from a blue/green deployment, whose remains could not be removed; "
          + "run `borealis blue-green finish`: \(error)")
    }
  }
}
