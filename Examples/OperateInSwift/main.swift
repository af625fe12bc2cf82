// Runs a PostgreSQL cluster with the features of the `borealis` command, and operates it from Swift.
import Borealis
import BorealisConsole
import BorealisService
import Foundation

func check(_ isTrue: Bool, _ claim: String) throws {
  guard isTrue else { throw ControlError("it is not true that \(claim)") }
  print(claim)
}

let path = NSTemporaryDirectory() + "operate-\(UUID().uuidString.prefix(8))"
defer { try? FileManager.default.removeItem(atPath: path) }
let configuration = ClusterConfiguration("shop") {
  Directory(path, engine: "postgresql")
  Storage(.files(at: path), replication: .single)
  Readers(1)
  Setting(\.allow, ["192.0.2.0/24"])
  Setting("parameters.work_mem", "16MB")
}

try await Deployment.with(configuration) { shop in
  func show(_ name: String) async throws -> String { try await shop.writer.rows("SHOW \(name)")[0].get(0) }
  try await check(shop.status().security?.allowedNetworks == ["192.0.2.0/24"], "the allow-list is enforced")

  let change = try await shop.set(["parameters.work_mem": "64MB", "parameters.wal_level": "logical", "backupDays": "7"])
  print("applied: \(change.applied), waiting for a restart: \(change.pendingRestart)")
  for step in try await shop.patch() { print(step) }
  try await check(show("wal_level") == "logical", "the patch has applied wal_level")

  let former = try await shop.password()
  try await shop.rotatePassword()
  try await check(shop.password() != former, "the password has changed")
  try await check(shop.auditRecords().contains { $0.text.hasPrefix("patch") }, "the audit trail has the patch")

  try await shop.writer.execute("SELECT pg_sleep(3)")
  print("average active sessions: \(try await shop.load(of: "shop-1").byWait)")
  #if API
    let console = try await WebConsole(shop)
    print("the console is at \(try await console.loginURL())")
    await console.stop()
  #endif
}
