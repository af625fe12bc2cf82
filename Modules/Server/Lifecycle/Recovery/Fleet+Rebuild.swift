import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

// What a new leader does before it starts a new service, or continues one whose machines have lost data.
extension Fleet {
  /// Throws unless a machine of another zone sees the same backup directory as this one.
  ///
  /// A leader without a replica starts a new service if the destination has no catalog. The mount point of a share that
  /// is not mounted has none either, and can be recognized only because no other machine sees what is written to it.
  func checkIsShared(_ archive: CatalogArchive) throws {
    guard !archive.place.location.contains("://"), platform.plantedBug != .trustMountPoint else { return }
    let isShared: Bool = try archive.withProbe(of: ownName) { name in
      waitUntil(seconds: 3) {
        reports.recent().map(\.report).filter { $0.machine.zone != reports.identity.own.zone }.contains { other in
          // Another release may not know the request.
          other.release != ProcessStatus.currentRelease
            || (try? reports.ask(other.machine.name, .findProbe(location: archive.place.location, name: name))) != nil
        }
      }
    }
    guard !isShared else { return }
    throw ControlError(
      "no machine of another zone sees what machine \(ownName) writes to \(archive.place.address), so the service is "
        + "neither created nor rebuilt; mount the same shared directory as the backup destination on all machines")
  }

  /// Replaces an installed replica from before a rebuild by that of the rebuilt service, or by none.
  ///
  /// Without a replica, the service is rebuilt again. As for every rebuild, that needs empty machines in two zones, so
  /// that old machines which merely get their power back never take the backup away from their successors.
  func replaceReplica(after outdated: CatalogBackup.Outdated) throws {
    if platform.plantedBug == .keepOutdatedReplica { throw outdated }
    let replica: ServiceReplica? = newestReplica().flatMap { $0.generation >= outdated.generation ? $0 : nil }
    let machines: [MachineReport] = reports.recent().map(\.report)
    guard replica != nil || Set(machines.filter { $0.replica == nil }.map(\.machine.zone)).count >= 2 else {
      let names: String = machines.filter { $0.replica != nil }.map(\.machine.name).joined(separator: ", ")
      throw ControlError(
        "the service was rebuilt from its backup, and the machines that respond (\(names)) have only the catalog from "
          + "before; start a machine of the rebuilt service. If all of those are lost, stop the machines of two zones, "
          + "delete only \(directory)/replicas on them and start them again, which rebuilds the service and "
          + "keeps their volumes")
    }
    SecretFolder(directory).release()
    try install(replica)
    state.withLock { $0.namedRevision = 0 }
  }

  /// Removes the members that have never started from a new etcd cluster, and returns a warning if that fails.
  ///
  /// A new cluster gives its members the same IDs as the lost one did, so it would take a returning member with the old
  /// data for its own. A machine whose member was removed joins with a new ID and without data.
  func removeAbsentEtcdMembers() -> String? {
    #if Router && Etcd
      let joining: [MachineReport] = reports.recent().map(\.report).filter { $0.runsEtcd || $0.replica == nil }
      do { try platform.removeUnstartedEtcdMembers(of: reports, except: joining.map(\.machine.address)) } catch {
        return "The etcd members of absent machines could not be removed (\(error)). If the API stops when one of "
          + "them returns, run `borealis machine reset-etcd`"
      }
    #endif
    return nil
  }
}

extension Catalog {
  /// Assigns the etcd member of each zone to the machine that runs it, after etcd has been created or reset.
  ///
  /// That machine would otherwise give its member up for one that may never return.
  mutating func adoptEtcdMembers(of reports: [MachineReport]) {
    for zone in ["a", "b", "c"] {
      let running: [MachineRecord] = machines.filter { machine in
        machine.zone == zone && machine.state != .removed
          && reports.contains { $0.machine.name == machine.name && $0.runsEtcd && $0.hasEtcdProblem == nil }
      }
      guard let member = running.first, !running.contains(where: \.hasEtcd) else { continue }
      for machine in machines where machine.zone == zone {
        update(machine: machine.name) { $0.hasEtcd = machine.name == member.name }
      }
    }
  }
}

extension MachineReport {
  /// The finding about volumes from before a rebuild, if the machine has any.
  var findingsForUnusedVolumes: [HealthCheck.Finding] {
    guard let paths = unusedVolumes else { return [] }
    let list: String = paths.prefix(10).joined(separator: ", ") + (paths.count > 10 ? " and others" : "")
    let message: String =
      "Machine \(machine.name) keeps volumes that the service no longer uses, and that may have commits which the "
      + "backup lacks: \(list). Save what you need with `borealis salvage`, and delete these folders"
    return [HealthCheck.machineProblem.finding(message, subject: machine.name)]
  }
}
