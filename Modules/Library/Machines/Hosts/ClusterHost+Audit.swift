import Borealis
import BorealisSystem
import BorealisTCP

// Records the requests of other processes in this host's audit trail.
extension ClusterHost {
  private var audit: ManagementAudit { managementService.withLock { $0 }?.hooks.audit ?? ManagementAudit() }

  /// Answers a request, and records it if it is a management request or operation that changes something.
  func audited(_ request: HostRequest) async -> HostReply {
    guard let subject = request.subject else { return await answer(request) }
    let completion = await audit.begin(subject, ManagementAudit.caller ?? "")
    let reply = await answer(request)
    if case .failed(let error) = reply { await completion?(error) } else { await completion?(nil) }
    return reply
  }
  /// Records that a request was refused because applications are not allowed to make it.
  func auditRefusal(of request: HostRequest, from peer: PeerID) async {
    let subject = request.subject ?? .operation(ManagementOperation("read-or-change-configuration"))
    await audit.begin(subject, link.rpc.name(of: peer))?(ManagementError(.refused, ApplicationAccess.refusal))
  }
}

extension HostRequest {
  fileprivate var subject: ManagementAudit.Subject? {
    switch self {
    case .manage(let request): .request(request)
    case .perform(let operation): .operation(operation)
    default: nil
    }
  }
}
