import Borealis

// The settings of a standby cluster, which follows an outside PostgreSQL server.
extension ClusterFile {
  package struct Standby: Codable, Equatable, Sendable {
    /// The libpq connection string of the source, which has no password.
    package var connection: String
    /// The source's replication slot, if the user has asked for one.
    package var slot: String?

    package init(connection: String, slot: String?) { (self.connection, self.slot) = (connection, slot) }
  }
  /// The format of a standby cluster's file, which earlier releases refuse, because they would start a primary.
  static let standbyFormat: Int = 2

  /// The source, or nil for an ordinary cluster.
  package var standbyOf: Standby? {
    get { self[stored: "standbyOf"] }
    set { self[stored: "standbyOf"] = newValue }
  }

  /// Throws if a standby cluster has a setting that only an ordinary one supports.
  package func checkStandby() throws(ControlError) {
    guard standbyOf != nil else { return }
    guard engine == "postgresql" else { throw ControlError("a standby cluster needs --engine postgresql") }
    guard host == nil, program == nil else { throw ControlError("only `borealis up` can run a standby cluster") }
    if instances.count > 1 { try require(.readers) }
    if region != nil { try require(.globalDatabase) }
    if readerScaling != nil { try require(.readerScaling) }
    if proxy != nil { try require(.proxy) }
    if iamCredentials != nil { try require(.iamTokens) }
  }

  /// Turns off what would act in place of the source, if this is the file of a copy of the standby cluster `original`.
  package mutating func disableActions(ofStandby original: ClusterFile) {
    if original.standbyOf != nil { disableActionsOfOriginal() }
  }
  /// Returns parameters for a parameter group, with which no scheduled job runs.
  ///
  /// Any preloaded library may schedule jobs, and all of them need background workers for that.
  package static func withoutScheduledJobs(_ parameters: [String: String]) -> [String: String] {
    guard parameters["shared_preload_libraries"]?.isEmpty == false else { return parameters }
    return parameters.merging(["max_worker_processes": "0"]) { $1 }
  }
}
