#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  /// The registration of a cluster with Application Auto Scaling, and its scaling policy.
  struct ScalableTarget: Sendable {
    static let dimension = "rds:cluster:ReadReplicaCount"
    private static let kind = "scalable-target"

    let cluster: ClusterRecord
    /// The registration, or `.null` if the cluster is not registered.
    ///
    /// It has the members of AWS's `ScalableTarget` structure, and also `Tags` and `Policy`.
    var settings: AWSValue

    var resourceID: String { "cluster:" + cluster.identifier }
    var arn: String {
      "arn:aws:application-autoscaling:\(cluster.region):\(APIContext.account):scalable-target/\(cluster.id)"
    }
    var policyARN: String {
      "arn:aws:autoscaling:\(cluster.region):\(APIContext.account):scalingPolicy:\(cluster.id):resource/rds/"
        + "\(resourceID):policyName/\(settings["Policy"]["PolicyName"].string ?? "")"
    }

    /// Returns a target for each cluster of a Region, whether it is registered or not.
    static func all(in catalog: Catalog, region: String) -> [ScalableTarget] {
      catalog.clusters.filter { $0.region == region }.map {
        ScalableTarget(cluster: $0, settings: catalog[kind: kind, key: $0.id])
      }
    }

    /// Stores the target, sets the cluster's reader scaler accordingly, and removes the targets of deleted clusters.
    func save(in catalog: inout Catalog) throws {
      let scaler = try scaler
      do { try catalog.setReaderScaling(scaler, of: cluster.id) } catch {
        throw AWSError("ValidationException", error.description)
      }
      catalog[kind: Self.kind, key: cluster.id] = settings
      let existing = Set(catalog.clusters.map(\.id))
      catalog.documents[Self.kind] = catalog.documents[Self.kind]?.filter { existing.contains($0.key) }
    }

    /// The equivalent reader scaler, in the form that `BuiltInScalers.readerScaler(named:)` parses.
    private var scaler: String? {
      get throws {
        func refusal(_ message: String) -> AWSError { AWSError("ValidationException", message) }
        guard settings != .null else { return nil }
        guard let least = settings["MinCapacity"].int, let most = settings["MaxCapacity"].int, 0 <= least,
          least <= most, most <= 15
        else {
          throw refusal("Specify MinCapacity and MaxCapacity from 0 to 15; the minimum cannot be the greater one.")
        }
        let suspended = settings["SuspendedState"]
        guard suspended["DynamicScalingInSuspended"] != true, suspended["DynamicScalingOutSuspended"] != true else {
          throw refusal("Dynamic scaling cannot be suspended; give MinCapacity and MaxCapacity the same value instead.")
        }
        // Without a policy, the number of readers is fixed at the minimum, so the CPU target in this text has no
        // effect.
        guard settings["Policy"] != .null else { return "\(least)-\(least) cpu 1" }
        let policy = settings["Policy"]["TargetTrackingScalingPolicyConfiguration"]
        guard policy["DisableScaleIn"] != true else {
          throw refusal("DisableScaleIn is not supported; raise MinCapacity or ScaleInCooldown instead.")
        }
        let (value, metric) = (policy["TargetValue"].double ?? 0, policy["PredefinedMetricSpecification"])
        let target: String
        switch policy["CustomizedMetricSpecification"] == .null ? metric["PredefinedMetricType"].string : nil {
        case "RDSReaderAverageCPUUtilization":
          guard (1...100).contains(value) else { throw refusal("Specify a TargetValue from 1 to 100 percent.") }
          target = "cpu \(value / 100)"
        case "RDSReaderAverageDatabaseConnections":
          guard let count = Int(exactly: value), count >= 1 else {
            throw refusal("Specify a TargetValue that is a whole number of connections, and at least 1.")
          }
          target = "connections \(count)"
        default:
          throw refusal(
            "The metric is not supported; use the predefined metric RDSReaderAverageCPUUtilization or "
              + "RDSReaderAverageDatabaseConnections.")
        }
        let (out, back) = (policy["ScaleOutCooldown"].int ?? 300, policy["ScaleInCooldown"].int ?? 300)
        guard [out, back].allSatisfy((0...86_400).contains) else {
          throw refusal("Specify cooldowns from 0 to 86400 seconds.")
        }
        return "\(least)-\(most) \(target) cooldown \(out)/\(back)"
      }
    }

    /// The target as `DescribeScalableTargets` lists it.
    var description: AWSValue {
      var description = identified(settings)
      (description["Tags"], description["Policy"]) = (.null, .null)
      description["ScalableTargetARN"] = .string(arn)
      for name in ["DynamicScalingInSuspended", "DynamicScalingOutSuspended", "ScheduledScalingSuspended"] {
        description["SuspendedState"][name] = .bool(settings["SuspendedState"][name] == true)
      }
      return description
    }
    /// The policy as `DescribeScalingPolicies` lists it.
    var policyDescription: AWSValue {
      var description = identified(settings["Policy"])
      (description["PolicyARN"], description["Alarms"]) = (.string(policyARN), [])
      return description
    }
    private func identified(_ value: AWSValue) -> AWSValue {
      var value = value
      value["ServiceNamespace"] = "rds"
      (value["ResourceId"], value["ScalableDimension"]) = (.string(resourceID), .string(Self.dimension))
      return value
    }
  }
#endif
