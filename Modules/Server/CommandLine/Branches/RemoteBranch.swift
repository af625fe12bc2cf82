#if S3
  import BorealisClusterDirectory
  import BorealisDatabaseServer
  import BorealisLifecycle
  import BorealisS3
  import BorealisService
  import BorealisSystem

  /// Creates or deletes a branch through the RDS API; all calls block.
  struct RemoteBranch {
    private static let timeout: Duration = .seconds(600)

    private let client: RDSClient
    private let name: String

    private var cluster: [String: String] { ["DBClusterIdentifier": name] }

    init(_ name: String, _ options: BranchCommand.Options) throws {
      client = try RDSClient(profile: options.profile, region: options.region, endpoint: options.endpointUrl)
      self.name = name
    }

    /// Returns the connection URI of the new branch; a branch that cannot be completed is deleted again.
    func create(from parent: String, lifetime: String) throws -> String {
      let request: [String: String] = [
        "SourceDBClusterIdentifier": parent, "RestoreType": "copy-on-write", "UseLatestRestorableTime": "true",
        "Tags.Tag.1.Key": BranchRecord.tag, "Tags.Tag.1.Value": lifetime,
        "ServerlessV2ScalingConfiguration.MinCapacity": "0", "ServerlessV2ScalingConfiguration.MaxCapacity": "4",
      ]
      let created: ParsedXML = try client.call("RestoreDBClusterToPointInTime", request.merging(cluster) { $1 })
      do { return try complete(created) } catch {
        do { try remove(find() ?? created) } catch let second {
          throw ControlError("\(error). The cluster \(name) remains, so run `borealis branch delete`: \(second)")
        }
        throw ControlError("the branch was not created: \(error)")
      }
    }

    private func complete(_ created: ParsedXML) throws -> String {
      // An earlier release takes the tag for an ordinary one, and makes a clone that has the parent's passwords.
      guard Self.tag(of: created)?.hasPrefix(BranchRecord.tagPrefix) == true else {
        throw ControlError("the service does not support branches; upgrade it to release 0.6.0 or later")
      }
      let (password, engine): (String, String) = (ServerDirectories.randomPassword(), created["Engine"] ?? "")
      try client.call(
        "ModifyDBCluster", cluster.merging(["MasterUserPassword": password, "ApplyImmediately": "true"]) { $1 })
      let instance: [String: String] = ["DBInstanceIdentifier": name.ending(with: "-1")]
      let settings: [String: String] = ["Engine": engine, "DBInstanceClass": InstanceRecord.serverlessClass]
      try client.call("CreateDBInstance", settings.merging(cluster) { $1 }.merging(instance) { $1 })
      try wait(until: "is available") {
        let status: String? = try client.call("DescribeDBInstances", instance)["DBInstanceStatus"]
        guard status == "failed" || status == "deleting" else { return status == "available" }
        throw ControlError("its instance is \(status ?? ""); `aws rds describe-events` shows why")
      }
      let user: String = RDSClient.encoded(created["MasterUsername"] ?? "")
      let place: String = "\(user):\(password)@\(created["Endpoint"] ?? ""):\(created["Port"] ?? "")"
      let database: String? = created["DatabaseName"].map(RDSClient.encoded)
      guard engine == "aurora-postgresql" else { return "mysql://\(place)/\(database ?? "")" }
      return "postgresql://\(place)/\(database ?? "postgres")?sslmode=require"
    }

    /// Deletes the branch, and returns false if it does not exist.
    func delete() throws -> Bool {
      guard let found = try find() else { return false }
      guard Self.tag(of: found) != nil else {
        throw ControlError("cluster \(name) lacks the tag \(BranchRecord.tag) of a branch; delete it with `aws rds`")
      }
      guard found["DeletionProtection"] != "true" else {
        throw ControlError("branch \(name) is protected; disable its deletion protection with `aws rds` first")
      }
      try remove(found)
      return true
    }

    private func remove(_ found: ParsedXML) throws {
      let instances: [String] = found.all("DBClusterMember").compactMap { $0["DBInstanceIdentifier"] }
      let requests: [(action: String, parameters: [String: String])] =
        instances.reversed().map { ("DeleteDBInstance", ["DBInstanceIdentifier": $0]) }
        + [("DeleteDBCluster", cluster.merging(["SkipFinalSnapshot": "true"]) { $1 })]
      for request in requests {
        do { try client.call(request.action, request.parameters) } catch {
          // The expiry or an earlier attempt may have begun the deletion.
          let hasBegun: Bool = error.code?.contains("NotFound") == true || error.description.contains("being deleted")
          guard hasBegun else { throw error }
        }
      }
      let id: String? = found["DbClusterResourceId"]
      try wait(until: "is deleted") { try find()?["DbClusterResourceId"] != id }
    }

    private func find() throws(RDSClient.Failure) -> ParsedXML? {
      do { return try client.call("DescribeDBClusters", cluster) } catch {
        guard error.code == "DBClusterNotFoundFault" else { throw error }
        return nil
      }
    }

    private static func tag(of cluster: ParsedXML) -> String? {
      cluster.all("Tag").first { $0["Key"] == BranchRecord.tag }?["Value"]
    }

    /// Repeats a check, also while the service does not answer because it restarts or changes its leader.
    private func wait(until state: String, _ isMet: () throws -> Bool) throws {
      let began: ContinuousClock.Instant = .now
      var (nextNote, problem): (Duration, String) = (.seconds(10), "")
      while .now - began < Self.timeout {
        do {
          if try isMet() { return }
          problem = ""
        } catch let error as RDSClient.Failure {
          guard error.code?.contains("NotFound") != true, error.code != "AccessDenied" else { throw error }
          problem = " (\(error))"
        }
        if .now - began >= nextNote {
          printToStderr(printable("waiting until branch \(name) \(state)\(problem)"))
          nextNote += .seconds(30)
        }
        ThreadSignal().wait(milliseconds: .now - began < .seconds(10) ? 100 : 500)
      }
      throw ControlError("gave up waiting until it \(state)\(problem); `aws rds describe-events` may show why")
    }
  }
#endif
