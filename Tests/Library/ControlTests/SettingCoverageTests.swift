import Borealis
import Foundation
import Testing

@testable import BorealisClusterDirectory

/// Every setting must have a known fate in a backup, in a restore and on other hosts.
@Suite struct SettingCoverageTests {
  /// A value other than the default for each property.
  private static let values = [
    "format": "2", "identifier": #""other""#, "engine": #""mysql""#, "replication": #""single""#,
    "storage": #""rados:pool""#, "nodes": #"["a:1"]"#, "bundle": #""/a.pem""#, "insecure": "true",
    "host": #"{"name": "a", "listen": "a:1", "etcd": []}"#, "region": #"{"name": "a", "listen": "a:1"}"#, "spares": "1",
    "zones": #"["a"]"#, "endpoints": #"[{"name": "reports", "kind": "reader"}]"#, "ports": #"{"cluster": 5432}"#,
    "instances": #"[{"identifier": "shop-1", "role": "writer", "size": "local.small", "tier": 9, "zone": "a"}]"#,
    "parameters": #"{"a": "1"}"#, "localParameters": #"{"a": "1"}"#, "serverNames": #"["a"]"#, "backupTo": #""/b""#,
    "backupDays": "7", "backupSpool": "true", "backupSources": #"["/b"]"#, "storageTier": #""io-optimized""#,
    "readerScaling": #""1-2""#, "superuser": #""a""#, "database": #""a""#, "key": #""file:/a.key""#,
    "otherKeys": #"["file:/a.key"]"#, "allow": "[]", "iamCredentials": #""/a""#, "proxy": #"{"port": 6432}"#,
    "initialVersion": "15", "multipleWriters": "true", "parallelQuery": "true", "auditSQL": "true", "auditDays": "7",
    "models": #"{"embed": "openai:http://user:hunter2@127.0.0.1"}"#, "isBegun": "true", "maxReaderLag": "2.5",
    "listen": #""10.0.0.1""#, "pageSize": "4096", "backend": #""mine""#, "program": #"["storage"]"#,
    "balancing": #""zone-aware""#, "healthChecks": #"{"failuresMax": 5}"#, "readerClass": #""local.medium""#,
    "backupInterval": "1", "backupScrubDays": "90", "localCache": #""off""#,
    "standbyOf": #"{"connection": "host=a"}"#,
  ]
  /// What a replacement does not take from a backup: the machines, the keys, and the addresses that receive data.
  private static let notRestored: Set = [
    "storage", "nodes", "bundle", "insecure", "host", "region", "isBegun", "key", "otherKeys", "models", "listen",
    "backend", "program", "localCache", "standbyOf",
  ]
  /// What is not in the cluster definition, so that each host and Region has to be given it.
  private static let localToDirectory = notRestored.subtracting(["models", "listen", "localCache"]).union([
    "format", "identifier", "engine", "replication", "spares", "zones", "backupSources", "superuser", "database",
    "initialVersion", "pageSize",
  ])
  private static let plain = ClusterFile(identifier: "shop", readers: 0, size: "local.small")

  private func file(changing name: String) throws -> ClusterFile {
    let value = try #require(Self.values[name], "add a value for the new property \(name)")
    var object = try #require(JSONSerialization.jsonObject(with: JSONEncoder().encode(Self.plain)) as? [String: Any])
    object[name] = try JSONSerialization.jsonObject(with: Data(value.utf8), options: .fragmentsAllowed)
    return try JSONDecoder().decode(ClusterFile.self, from: JSONSerialization.data(withJSONObject: object))
  }

  @Test func everyPropertyIsDeclared() {
    let properties = Set(Mirror(reflecting: Self.plain).children.compactMap(\.label))
    #expect(properties.subtracting(ClusterSetting.builtIn.map(\.name)) == ["otherSettings"])
  }

  @Test(arguments: ClusterSetting.builtIn.map(\.name))
  func aSettingIsCarriedOrItsLossIsReported(name: String) throws {
    let file = try file(changing: name)
    let (backup, plainBackup) = (
      BackupDefinition(file, in: "/nonexistent"), BackupDefinition(Self.plain, in: "/nonexistent")
    )
    #expect(file != Self.plain)
    #expect(backup.isEquivalent(to: plainBackup) == (name == "isBegun"))
    #expect((backup.replacement() == Self.plain) == Self.notRestored.contains(name))
    let differences = backup.differences(of: Self.plain, isReplacement: true)
    let isReported = try ClusterSetting.named(name).effect != .bookkeeping || name == "program"
    #expect(differences.isEmpty != isReported, "\(differences)")
    #expect(!differences.joined().contains("hunter2"))
    let shared = [file, Self.plain].map { $0.settings.values.sorted() }
    #expect((shared[0] == shared[1]) == Self.localToDirectory.contains(name))
  }

  @Test func aCopyReportsItsModelsAndItsProxyButNotItsInstanceNames() throws {
    var original = try file(changing: "models")
    original.proxy = try file(changing: "proxy").proxy
    let backup = BackupDefinition(original, in: "/nonexistent")
    let expected = [
      "The cluster's name is 'copy'; the original had 'shop'.", "The models are none; the original had embed.",
      "The connection proxy listens on no port; the original had port 6432.",
    ]
    #expect(backup.differences(of: backup.copy(named: "copy"), isReplacement: false) == expected)
  }
}
