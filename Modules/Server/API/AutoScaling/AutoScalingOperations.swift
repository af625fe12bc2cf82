#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem

  extension APIContext {
    /// The operations of Application Auto Scaling for the number of a cluster's readers.
    var autoScalingOperations: [AWSOperation] {
      let target = ["ServiceNamespace", "ResourceId", "ScalableDimension"]
      let listing = ["ServiceNamespace", "ScalableDimension", "MaxResults", "NextToken"]
      let (settings, policy) = (
        ["MinCapacity", "MaxCapacity", "RoleARN", "SuspendedState"],
        ["PolicyName", "PolicyType", "TargetTrackingScalingPolicyConfiguration"]
      )
      return scalingTagOperations + [
        targetChange("RegisterScalableTarget", target + settings + ["Tags"]) { request, target in
          if target.settings == .null {
            let role = "aws-service-role/rds.application-autoscaling.amazonaws.com/"
            target.settings = [
              "CreationTime": AWSValue(nanoseconds: SystemClock.wallClock),
              "RoleARN": "arn:aws:iam::\(Self.account):role/\(role)AWSServiceRoleForApplicationAutoScaling_RDSCluster",
            ]
          }
          for member in settings where request[member] != .null { target.settings[member] = request[member] }
          try target.addTags(of: request)
          return ["ScalableTargetARN": .string(target.arn)]
        },
        targetChange("DeregisterScalableTarget", target) { _, target in
          target.settings = .null
          return [:]
        },
        targetChange("PutScalingPolicy", target + policy) { try $1.putPolicy($0) },
        targetChange("DeleteScalingPolicy", target + ["PolicyName"]) { request, target in
          guard target.settings["Policy"]["PolicyName"] == request["PolicyName"] else {
            throw AWSError("ObjectNotFoundException", "\(target.resourceID) has no scaling policy of this name.")
          }
          target.settings["Policy"] = .null
          return [:]
        },
        AWSOperation(.autoScaling, "DescribeScalableTargets", members: listing + ["ResourceIds"]) { request in
          let names = request["ResourceIds"].strings?.map { $0.lowercased() } ?? []
          return try listTargets(request, as: "ScalableTargets") {
            names.isEmpty || names.contains($0.resourceID) ? $0.description : nil
          }
        },
        AWSOperation(.autoScaling, "DescribeScalingPolicies", members: listing + ["ResourceId", "PolicyNames"]) {
          request in
          let (resource, names) = (request["ResourceId"].string?.lowercased(), request["PolicyNames"].strings ?? [])
          return try listTargets(request, as: "ScalingPolicies") { target in
            guard let name = target.settings["Policy"]["PolicyName"].string, names.isEmpty || names.contains(name),
              resource ?? target.resourceID == target.resourceID
            else { return nil }
            return target.policyDescription
          }
        },
      ]
    }

    private var scalingTagOperations: [AWSOperation] {
      [
        targetChange("TagResource", ["ResourceARN", "Tags"]) { request, target in
          try target.addTags(of: request)
          return [:]
        },
        targetChange("UntagResource", ["ResourceARN", "TagKeys"]) { request, target in
          for key in request["TagKeys"].strings ?? [] { target.settings["Tags"][key] = .null }
          return [:]
        },
        AWSOperation(.autoScaling, "ListTagsForResource", members: ["ResourceARN"]) { request in
          ["Tags": try ScalableTarget(request, in: service.catalog, mayBeNew: false).settings["Tags"]]
        },
      ]
    }

    /// Returns an operation that atomically changes the `ScalableTarget` of a request and its cluster's reader scaler.
    ///
    /// A scalable target holds the auto scaling settings of one cluster, such as the bounds for its number of readers.
    private func targetChange(
      _ name: String, _ members: [String],
      _ body: @escaping @Sendable (AWSRequest, inout ScalableTarget) throws -> AWSValue
    ) -> AWSOperation {
      AWSOperation(.autoScaling, name, members: members) { request in
        try await service.change { catalog in
          var target = try ScalableTarget(request, in: catalog, mayBeNew: name == "RegisterScalableTarget")
          let output = try body(request, &target)
          try target.save(in: &catalog)
          return output
        }
      }
    }

    private func listTargets(_ request: AWSRequest, as member: String, _ describe: (ScalableTarget) -> AWSValue?) throws
      -> AWSValue
    {
      let targets = request.isForReaders ? ScalableTarget.all(in: service.catalog, region: request.region) : []
      let count = request["MaxResults"].int.map { min(50, max(1, $0)) } ?? 50
      let listing = AWSRequest(
        region: request.region, input: ["MaxRecords": AWSValue(count), "Marker": request["NextToken"]])
      let page = try listing.page(
        targets.filter { $0.settings != .null && request.lists($0.cluster) }.compactMap(describe), as: member,
        key: { $0["ResourceId"].string ?? "" }, describe: { $0 })
      return [member: page[member], "NextToken": page["Marker"]]
    }
  }

  extension AWSRequest {
    fileprivate var isForReaders: Bool {
      self["ServiceNamespace"] == "rds"
        && self["ScalableDimension"].string ?? ScalableTarget.dimension == ScalableTarget.dimension
    }
  }

  extension ScalableTarget {
    /// Finds the target that a request names by `ResourceARN` or `ResourceId`.
    init(_ request: AWSRequest, in catalog: Catalog, mayBeNew: Bool) throws {
      let all = Self.all(in: catalog, region: request.region).filter { mayBeNew || $0.settings != .null }
      if let arn = request["ResourceARN"].string {
        guard let found = all.first(where: { $0.arn == arn }) else {
          throw AWSError("ResourceNotFoundException", "No scalable target has the ARN \(arn).")
        }
        self = found
        return
      }
      guard request.isForReaders else {
        throw AWSError(
          "ValidationException",
          "Only readers can be scaled; use the namespace rds and the dimension \(Self.dimension).")
      }
      let name = request.requiredText("ResourceId").lowercased()
      guard let found = all.first(where: { $0.resourceID == name }) else {
        throw mayBeNew
          ? AWSError("ValidationException", "\(name) is not a cluster of \(request.region); use the form cluster:NAME.")
          : AWSError("ObjectNotFoundException", "No scalable target is registered for \(name); register it first.")
      }
      self = found
    }

    fileprivate mutating func addTags(of request: AWSRequest) throws {
      var annotations = Annotations(tags: settings["Tags"].textMembers)
      do { try annotations.add(tags: request["Tags"].textMembers) } catch {
        throw AWSError("ValidationException", error.description)
      }
      settings["Tags"].textMembers = annotations.tags
    }

    fileprivate mutating func putPolicy(_ request: AWSRequest) throws -> AWSValue {
      let (old, configuration) = (settings["Policy"], "TargetTrackingScalingPolicyConfiguration")
      guard request["PolicyType"] == "TargetTrackingScaling" || request["PolicyType"] == .null else {
        throw AWSError("ValidationException", "The policy type is not supported; use TargetTrackingScaling.")
      }
      if let name = old["PolicyName"].string, old["PolicyName"] != request["PolicyName"] {
        throw AWSError(
          "LimitExceededException", "A cluster can have only one scaling policy; change or delete the policy \(name).")
      }
      settings["Policy"] = [
        "PolicyName": request["PolicyName"], "PolicyType": "TargetTrackingScaling",
        configuration: request[configuration],
        "CreationTime": old == .null ? AWSValue(nanoseconds: SystemClock.wallClock) : old["CreationTime"],
      ]
      return ["PolicyARN": .string(policyARN), "Alarms": []]
    }
  }
#endif
