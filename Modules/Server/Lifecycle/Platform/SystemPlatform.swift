import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisSystem
import Foundation

/// The clocks, threads, connections and processes of the real machine.
struct SystemPlatform: Platform {
  var plantedBug: ServiceBug? { nil }
  var now: ContinuousClock.Instant { .now }
  var wallClock: UInt64 { SystemClock.wallClock }
  var processors: Int { SystemInfo.processors }
  func random(in range: ClosedRange<UInt64>) -> UInt64 { .random(in: range) }
  func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) { _ = WorkerThread(name, body) }
  func makeSignal() -> any Signal { ThreadSignal() }

  func writing(_ body: () throws -> Void) throws { try body() }
  func lock(_ directory: String, file: String, seconds: Int) throws -> Int32 {
    let lock: Int32 = open("\(directory)/\(file)", O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
    guard lock >= 0 else { throw ControlError("cannot write \(directory)/\(file): \(Files.reason())") }
    // A process that was just killed keeps its lock for a moment.
    guard waitUntil(seconds: seconds, { flock(lock, LOCK_EX | LOCK_NB) == 0 }) else {
      close(lock)
      throw ControlError("another process serves \(directory); stop it first")
    }
    return lock
  }

  func openLink(service: String, bundle: String, listening: String?) throws -> any MachineLink {
    try ServiceLink(service: service, bundle: bundle, listening: listening)
  }
  func openEtcd(_ endpoints: [String], bundle: String) throws -> any ClusterStore {
    try etcdStore(endpoints, bundle: bundle)
  }

  func startLeader(program: String, arguments: [String], expiredLease: String) throws -> any LeaderProcess {
    var leader: Program = .inheriting(
      program, arguments, adding: ["\(LeaderLease.expectationVariable)=\(expiredLease)"])
    leader.files = (nil, STDOUT_FILENO, STDERR_FILENO)
    leader.directory = FileManager.default.currentDirectoryPath
    return try ChildProcess(leader, failing: SystemError.self)
  }
  func startNodes(_ options: NodeServer.Options) throws -> any RunningNodes { try NodeServer(options) }
  func openRoster(of volume: String, at others: [String], for listening: String, zone: String, bundle: String) throws
    -> any VolumeRoster
  {
    try StoredRoster(of: volume, at: others, for: listening, zone: zone, bundle: bundle)
  }
  #if Router && Etcd
    func startGateway(_ reports: MachineReports, changed: any Signal) -> any RunningGateway {
      MachineGateway(reports, changed: changed)
    }
    func startEtcdMember(
      in directory: String, variables: [String], generation: UInt32?, _ reports: MachineReports,
      log: @escaping MachineAgent.Log
    ) throws -> any RunningEtcdMember {
      try EtcdMember(in: directory, variables: variables, generation: generation, reports, log: log)
    }
    func removeUnstartedEtcdMembers(of reports: MachineReports, except addresses: [String]) throws {
      try EtcdMember.removeUnstartedMembers(of: reports, except: addresses)
    }
  #endif
}

extension NodeServer: RunningNodes {
  var hasStoppedNode: Bool { measurements.nodes.contains { $0.1 == nil } }
}

extension ChildProcess: LeaderProcess {
  func waitForExit(milliseconds: UInt64) { _ = waitForEnd(milliseconds: milliseconds) }
  var abnormalEnding: String? { ending.flatMap { $0 == .exited(0) ? nil : $0.description } }
}

extension ServiceLink: MachineLink {
  func broadcast(_ report: MachineReport) { announce(report) }
  func listen(_ listener: @escaping @Sendable (PeerID, MachineReport) -> Void) { onReport(listener) }
  func serve(
    _ answer: @escaping @Sendable (PeerID, MachineRequest) -> MachineReply,
    forUsers: @escaping @Sendable (MachineRequest) async -> MachineReply
  ) {
    serve { (peer: PeerID, request: MachineRequest, attachment: ArraySlice<UInt8>) -> MachineReply in
      switch request {
      case .http, .status, .setState, .change, .check, .peer, .keyReport: await forUsers(request)
      case .storeText(let term, let version, _, let current):
        await onThread {
          let text = String(decoding: attachment, as: UTF8.self)
          return answer(peer, .storeText(term: term, version: version, text: text, keeping: current))
        }
      default: await onThread { answer(peer, request) }
      }
    }
  }
  func ask(_ peer: PeerID, _ request: MachineRequest) -> MachineReply? {
    var (head, attachment): (MachineRequest, [UInt8]) = (request, [])
    if case .storeText(let term, let version, let text, let current) = request {
      (head, attachment) = (.storeText(term: term, version: version, text: "", keeping: current), Array(text.utf8))
    }
    // Callers treat every transport error as a process that does not respond.
    return blocking { [self, head, attachment] in try? await call(peer, head, attachment: attachment) as MachineReply }
  }
  func forward(_ request: MachineRequest, to peer: PeerID, while isWanted: @escaping @Sendable () -> Bool)
    async throws(Failure) -> MachineReply
  {
    try await call(peer, request, while: isWanted)
  }
}
