import Borealis
import BorealisClusterDirectory
import BorealisEtcd
import BorealisLifecycle
import BorealisMachines
import BorealisService
import BorealisSystem
import Foundation

/// Creates or replaces this machine's etcd member, which gets its data from the other members; all calls block.
struct LocalEtcdMember {
  private let setup: MachineSetup
  /// This machine's host name or address.
  let host: String

  init(_ setup: MachineSetup) throws {
    self.setup = setup
    host = try TCPAddress(setup.option("--listen", in: "NODE_OPTIONS")).host
  }

  #if Etcd
    /// Returns whether a member serves a read, which it does only as part of a majority.
    private static func isServing(_ member: EtcdMembership) -> Bool {
      // The etcd client uses a longer timeout after a failure, so a second attempt can reach a slow member.
      (0..<2).contains { _ in (try? member.members()) != nil }
    }

    /// Makes this machine a member in place of the member on the machine `former`, which may be this machine itself.
    ///
    /// Nothing changes if this machine already has a working member. Otherwise the old member is removed and a new one
    /// is added, as etcd requires after a loss of data. That also replaces a partly created member, so the call can be
    /// repeated after an interruption at any point.
    ///
    /// - Returns: Whether a member was created.
    func establish(replacing former: String, among endpoints: [String]) throws -> Bool {
      let local = try EtcdMembership(endpoints: [EtcdProcess.endpoint(on: host)], bundle: setup.bundle)
      guard TCPAddress(host: host, port: Invitation.etcd).connectionProblem() != nil || !Self.isServing(local) else {
        return false
      }
      let (etcd, own) = (try installedProgram("etcd"), EtcdProcess.peerURL(on: host))
      guard let data = setup.environment["ETCD_DATA_DIR"], data.hasPrefix("/") else {
        throw ControlError("\(setup.folder)/environment has no absolute ETCD_DATA_DIR; run `borealis join` again")
      }
      try setup.checkMount(of: data)
      let remaining = endpoints.filter {
        ![EtcdProcess.endpoint(on: former), EtcdProcess.endpoint(on: host)].contains($0)
      }
      // The other two of etcd's three members must respond, because etcd would otherwise have no majority after the
      // removal.
      for other in remaining {
        let member = try EtcdMembership(endpoints: [other], bundle: setup.bundle)
        _ = try retrying("reach the etcd member at \(other)", for: .seconds(30)) { try member.members() }
      }
      try setup.systemctl("stop", setup.unit("etcd"))
      guard TCPAddress(host: host, port: Invitation.etcdPeers).connectionProblem() != nil else {
        throw ControlError("an etcd that does not work is listening at \(own); stop it, and run the command again")
      }
      let others = try EtcdMembership(endpoints: remaining, bundle: setup.bundle)
      let settings: [String] = try retrying("replace the etcd member") {
        try others.admit(setup.environment["ETCD_NAME"] ?? "", on: host, replacing: [former], limit: .max)
      }
      Files.removeAll(data + "/member")
      try initialize(etcd, settings, local)
      return true
    }

    /// Runs etcd as a new member until it has received its data, after which systemd can start it with the usual
    /// settings.
    private func initialize(_ etcd: String, _ settings: [String], _ local: EtcdMembership) throws {
      let process = try EtcdProcess(
        at: etcd, variables: EnvironmentFile.etcdVariables(in: setup.folder), settings: settings)
      defer { process.stop() }
      let deadline = ContinuousClock.now + .seconds(90)
      while !Self.isServing(local) {
        guard !process.isRunning || .now > deadline else { continue }
        throw ControlError(
          "the new etcd member did not join; correct the cause, and run the command again. Its last output was:"
            + process.lastLines.map { "\n  " + printable($0) }.joined())
      }
    }

    /// Repeats a step that fails with an error from etcd, for up to `time`.
    ///
    /// Such errors are expected, because etcd refuses membership changes until its members have been connected for five
    /// seconds.
    private func retrying<T>(_ purpose: String, for time: Duration = .seconds(60), _ step: () throws -> T) throws -> T {
      let deadline = ContinuousClock.now + time
      while true {
        do { return try step() } catch let error as MetadataStoreError {
          guard .now < deadline else {
            throw ControlError(
              "cannot \(purpose): \(error.detail). Start the other two members, or reset etcd if one of them has lost "
                + "its data too, and run the command again")
          }
        }
        ThreadSignal().wait(milliseconds: 200)
      }
    }
  #else
    func establish(replacing former: String, among endpoints: [String]) throws -> Bool {
      throw ControlError("cannot use etcd: this program was built without the trait Etcd; build it with `make tool`")
    }
  #endif
}
