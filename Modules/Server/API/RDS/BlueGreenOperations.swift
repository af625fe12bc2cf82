#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension APIContext {
    private static let deploymentMember = "BlueGreenDeploymentIdentifier"

    /// The operations of blue/green deployments.
    var blueGreenOperations: [AWSOperation] {
      let name = [Self.deploymentMember]
      let creation = [
        "BlueGreenDeploymentName", "Source", "Tags", "TargetEngineVersion", "TargetDBClusterParameterGroupName",
        "TargetDBParameterGroupName", "TargetDBInstanceClass",
      ]
      return [
        deploymentOperation("CreateBlueGreenDeployment", creation) { request in
          let blue = try namedCluster(request, "Source")
          try checkHasNoManagedPassword(blue.id)
          var green = GreenSettings()
          green.engineVersion = request.given("TargetEngineVersion")
          green.clusterGroup = request.given("TargetDBClusterParameterGroupName")
          green.instanceGroup = request.given("TargetDBParameterGroupName")
          green.instanceClass = request.given("TargetDBInstanceClass")
          return describe(
            try await service.createDeployment(
              request.requiredText("BlueGreenDeploymentName"), of: blue, green, tags: request.tags()))
        },
        deploymentOperation("SwitchoverBlueGreenDeployment", name + ["SwitchoverTimeout"]) { request in
          let deployment = try namedDeployment(request)
          for id in [deployment.blue, deployment.green] { try checkHasNoManagedPassword(id) }
          return describe(try await service.switchOver(deployment, timeout: request["SwitchoverTimeout"].int ?? 300))
        },
        deploymentOperation("DeleteBlueGreenDeployment", name + ["DeleteTarget"]) { request in
          let deployment = try namedDeployment(request)
          var description = describe(deployment)
          try await service.deleteDeployment(deployment, deletingGreen: request["DeleteTarget"] == true)
          description["Status"] = "DELETING"
          return description
        },
        AWSOperation(.rds, "DescribeBlueGreenDeployments", members: name + ["Filters", "MaxRecords", "Marker"]) {
          try describeDeployments($0)
        },
      ]
    }

    /// Returns an operation that outputs one deployment, and reports errors with RDS's codes for blue/green
    /// deployments.
    private func deploymentOperation(
      _ name: String, _ members: [String], body: @escaping @Sendable (AWSRequest) async throws -> AWSValue
    ) -> AWSOperation {
      let codes: [LifecycleError.Code: String] = [
        .notFound: "BlueGreenDeploymentNotFoundFault", .alreadyExists: "BlueGreenDeploymentAlreadyExistsFault",
        .invalidState: "InvalidBlueGreenDeploymentStateFault", .invalidCombination: "SourceClusterNotSupportedFault",
      ]
      return AWSOperation(.rds, name, members: members) { request in
        do {
          return ["BlueGreenDeployment": try await AWSError.namingClusterParameterGroup { try await body(request) }]
        } catch let error as LifecycleError where error.resource == nil {
          throw codes[error.code].map { AWSError($0, error.description) } ?? AWSError(error)
        }
      }
    }
    private func namedDeployment(_ request: AWSRequest) throws -> BlueGreenRecord {
      let id = request.requiredText(Self.deploymentMember)
      guard let found = try? service.catalog.deployment(id: id), found.region == request.region else {
        throw AWSError("BlueGreenDeploymentNotFoundFault", "The blue/green deployment \(id.prefix(64)) was not found.")
      }
      return found
    }
    private func checkHasNoManagedPassword(_ id: String) throws {
      let catalog = service.catalog
      guard let cluster = catalog.cluster(id: id), catalog.masterSecret(of: cluster) != nil else { return }
      throw AWSError(
        "SourceClusterNotSupportedFault",
        "Cluster \(cluster.identifier) has a managed master password. Turn ManageMasterUserPassword off until the "
          + "switchover has completed.")
    }

    private func describeDeployments(_ request: AWSRequest) throws -> AWSValue {
      let members = [
        "blue-green-deployment-identifier": Self.deploymentMember,
        "blue-green-deployment-name": "BlueGreenDeploymentName",
        "source": "Source", "target": "Target",
      ]
      let filters = try ResourceFilters(request, allowing: members.keys.sorted())
      let deployments =
        try request.given(Self.deploymentMember).map { _ in [try namedDeployment(request)] }
        ?? service.catalog.blueGreenDeployments.filter { deployment in
          deployment.region == request.region && request.sees { $0.reach(of: deployment) }
        }
      let found = deployments.map(describe).filter { value in
        members.allSatisfy { name, member in
          let text = value[member].string ?? ""
          return filters.admit(name, [text, String(text.split(separator: ":").last ?? "")])
        }
      }
      return try request.page(found, as: "BlueGreenDeployments", key: { $0[Self.deploymentMember].string ?? "" }) { $0 }
    }
    private func describe(_ deployment: BlueGreenRecord) -> AWSValue {
      let (catalog, (status, details)) = (service.catalog, service.status(of: deployment))
      let (blue, green) = (catalog.cluster(id: deployment.blue), catalog.cluster(id: deployment.green))
      func instanceARN(_ instance: InstanceRecord?) -> String? {
        instance.map { Self.arn("db", $0.identifier, region: deployment.region) }
      }
      let pairs =
        [(blue?.clusterARN, green?.clusterARN)]
        + (blue?.instances ?? []).map { old in
          (instanceARN(old), instanceARN(green?.instances.first { $0.host == old.host }))
        }
      return [
        Self.deploymentMember: .string(deployment.id), "BlueGreenDeploymentName": .string(deployment.name),
        "Source": AWSValue(blue?.clusterARN), "Target": AWSValue(green?.clusterARN), "Status": .string(status),
        "StatusDetails": AWSValue(details), "CreateTime": AWSValue(nanoseconds: deployment.created), "Tasks": [],
        "TagList": deployment.annotations.tagList,
        "SwitchoverDetails": .list(pairs.map { Self.describeMember(source: $0, target: $1, inDeployment: status) }),
      ]
    }
    /// Describes a pair of resources, for which RDS has other statuses than for a deployment.
    private static func describeMember(source: String?, target: String?, inDeployment status: String) -> AWSValue {
      // A member of an invalid deployment is not ready for a switchover, and has not attempted one.
      var own: String = status == "INVALID_CONFIGURATION" ? "PROVISIONING" : status
      if target == nil, status != "PROVISIONING" { own = "MISSING_TARGET" }
      if source == nil { own = "MISSING_SOURCE" }
      return ["SourceMember": AWSValue(source), "TargetMember": AWSValue(target), "Status": .string(own)]
    }
  }
#endif
