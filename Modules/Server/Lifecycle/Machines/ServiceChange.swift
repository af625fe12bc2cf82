import Borealis
import BorealisClusterDirectory
import BorealisService

/// An operator's change of a service that takes time; releases before 0.6.0 know none of them.
///
/// The leader replies `.done` when the change is complete, and otherwise `.lines` with what it waits for.
enum ServiceChange: Codable, Sendable {
  case changeLimitedKeys(LimitedKeyFile.Change, caller: String)
  /// Asks whether the machines have received the files that the leader distributes.
  case awaitFiles
  /// Raises all volumes to the leader's format level; it can be repeated.
  case finishUpgrade
  /// Begins to move a volume off a machine, unless that has begun already.
  case moveVolume(cluster: String, from: String, to: String?)
  /// Asks for the progress of such a move, without beginning another one.
  case awaitMove(cluster: String, from: String)
  /// Is answered with one line, which is a `TransferReply`.
  case transfer(TransferRequest)
}

extension FleetDriver {
  func answer(change: ServiceChange) -> MachineReply {
    do {
      let pending: [String] = try perform(change)
      return pending.isEmpty ? .done : .lines(pending)
    } catch { return .refused("\(error)") }
  }
  private func perform(_ change: ServiceChange) throws -> [String] {
    switch change {
    case .changeLimitedKeys(let change, let caller): return try changeLimitedKeys(change, caller: caller)
    case .awaitFiles: return areFilesInEffect ? [] : ["the machines"]
    case .finishUpgrade: return try supervisor.finishUpgrade()
    case .transfer(let request): return [StoredJSON.encode(supervisor.answer(transfer: request))]
    case .moveVolume(let cluster, let source, let target):
      var begun: (cluster: ClusterRecord, target: String)?
      try supervisor.change { begun = try $0.moveVolume(of: cluster, from: source, to: target, view(of: $0)) }
      if let begun {
        let message: String = "The volume moves from machine \(source) to machine \(begun.target)"
        supervisor.log.add(message, "maintenance", of: begun.cluster)
      }
      return try perform(.awaitMove(cluster: cluster, from: source))
    case .awaitMove(let cluster, let source):
      let catalog: Catalog = supervisor.store.current
      return try catalog.progressOfMove(of: cluster, from: source, view(of: catalog)).map { [$0] } ?? []
    }
  }
}

extension LeaderClient {
  /// Requests a change, and then repeats `poll` until it is complete, with a call of `onWait` after each answer.
  ///
  /// The leader stores a change before it answers, so a lost leader only interrupts the polling.
  func request(_ change: ServiceChange, poll: ServiceChange, onWait: ([String]) throws -> Void) throws {
    var reply: MachineReply = try ask(.change(change))
    while case .lines(let pending) = reply {
      try onWait(pending)
      platform.sleep(milliseconds: 500)
      do { reply = try ask(.change(poll)) } catch {
        // A refusal is final if a leader repeats it.
        reply = (try? status()) == nil ? .lines(["\(error)"]) : try ask(.change(poll))
      }
    }
  }
}
