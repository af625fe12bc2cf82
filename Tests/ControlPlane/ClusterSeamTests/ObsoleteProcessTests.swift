import Testing

@testable import BorealisCluster

@Suite struct ObsoleteProcessTests {
  private func status(_ release: String?, _ processes: [(kind: String, name: String, release: String)] = [])
    -> ClusterStatus
  {
    var status = ClusterStatus(
      identifier: "c", engine: "sqlite", replication: "aurora", epoch: 1, vdl: 1, groups: 1, instances: [], nodes: [],
      endpoints: [], failovers: [])
    status.release = release
    status.processes = processes.map {
      ProcessStatus(kind: $0.kind, name: $0.name, release: $0.release, highestFormatLevel: 4, droppedMessages: 0)
    }
    return status
  }

  @Test(arguments: ["0.6.0", "0.6.0+2200.b39eb18c", "0.7.1", "0.10.0", "1.0.0", ProcessStatus.currentRelease])
  func aSupportedReleaseIsNotNamed(release: String) { #expect(ObsoleteProcess("host a", release: release) == nil) }

  @Test func theMessageNamesTheProcessItsReleaseAndTheWay() {
    func text(_ release: String?) -> String { ObsoleteProcess("host a", release: release)?.description ?? "" }
    #expect(
      text("0.5.0+1821.d8bf3f08")
        == "host a runs release 0.5.0+1821.d8bf3f08, which is too old for this release; upgrade it to 0.6.0 first, or "
        + "stop it and start it with this release")
    #expect(text("0.3.0+1104.6bff8be8").hasPrefix("host a runs release 0.3.0 or 0.4.0 (0.3.0+1104.6bff8be8), "))
    #expect(text(nil).hasPrefix("host a runs release 0.2.0, "))
  }

  @Test func aStatusNamesEachObsoleteProcessOnce() {
    func titles(_ status: ClusterStatus) -> [String] { status.obsoleteProcesses.map(\.title) }
    #expect(titles(status("0.6.0")).isEmpty)
    #expect(titles(status(nil)) == ["the cluster's process"])
    #expect(titles(status("0.5.0", [("node", "n:1", "0.5.0")])) == ["the cluster's process", "node n:1"])
    #expect(titles(status("0.5.0", [("host", "a", "0.5.0"), ("host", "b", "0.6.0")])) == ["host a"])
    #expect(titles(status("0.6.0", [("host", "b", "0.6.0"), ("controller", "", "0.2.0")])) == ["controller"])

    var global = status("0.6.0")
    global.regions = [("eu", "0.6.0"), ("us", "0.5.0"), ("silent", nil)].map { (name: String, release: String?) in
      var region = ClusterStatus.Region(name: name, isPrimary: name == "eu", isLocal: name == "eu", state: "following")
      region.release = release
      return region
    }
    #expect(titles(global) == ["Region us"])
  }
}
