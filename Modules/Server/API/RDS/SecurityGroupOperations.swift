#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension APIContext {
    /// The operations on RDS's DB security groups.
    ///
    /// A cluster can list these groups in `VpcSecurityGroupIds`, in the same way as EC2 security groups.
    var securityGroupOperations: [AWSOperation] {
      let name = "DBSecurityGroupName"
      func operation(
        _ title: String, _ members: [String], _ body: @escaping @Sendable (AWSRequest) async throws -> Void
      ) -> AWSOperation {
        AWSOperation(.rds, title, members: [name] + members) { request in
          try await translating {
            try await body(request)
            guard title != "DeleteDBSecurityGroup" else { return [:] }
            return [
              "DBSecurityGroup": describe(
                try service.catalog.securityGroup(request.requiredText(name), in: request.region))
            ]
          }
        }
      }
      return [
        operation("CreateDBSecurityGroup", ["DBSecurityGroupDescription"]) {
          try await service.createSecurityGroup(
            $0.requiredText(name), in: $0.region, description: $0.requiredText("DBSecurityGroupDescription"))
        },
        operation("AuthorizeDBSecurityGroupIngress", ["CIDRIP"]) {
          try await service.setNetwork(
            $0.requiredText("CIDRIP"), isAllowed: true, inSecurityGroup: $0.requiredText(name), in: $0.region)
        },
        operation("RevokeDBSecurityGroupIngress", ["CIDRIP"]) {
          try await service.setNetwork(
            $0.requiredText("CIDRIP"), isAllowed: false, inSecurityGroup: $0.requiredText(name), in: $0.region)
        },
        operation("DeleteDBSecurityGroup", []) {
          try await service.deleteSecurityGroup($0.requiredText(name), in: $0.region)
        },
        AWSOperation(.rds, "DescribeDBSecurityGroups", members: [name, "Filters", "MaxRecords", "Marker"]) { request in
          _ = try request.filters(allowing: [])
          return try await translating {
            let catalog = service.catalog
            let named = try request.given(name).map { [try catalog.securityGroup($0, in: request.region)] }
            // A group with `rules` was created through the EC2 API, and is listed only if the request names it.
            return try request.page(
              named ?? catalog.securityGroups(in: request.region).filter { $0.rules == nil }, as: "DBSecurityGroups",
              key: \.name
            ) {
              describe($0)
            }
          }
        },
      ]
    }

    private func translating(_ body: () async throws -> AWSValue) async throws -> AWSValue {
      do { return try await body() } catch let error as LifecycleError {
        let codes: [LifecycleError.Code: String] = [
          .notFound: "DBSecurityGroupNotFound", .alreadyExists: "DBSecurityGroupAlreadyExists",
          .invalidState: "InvalidDBSecurityGroupState", .quotaExceeded: "QuotaExceeded.DBSecurityGroup",
        ]
        throw codes[error.code].map { AWSError($0, error.description) } ?? AWSError(error)
      }
    }
    private func describe(_ group: SecurityGroupRecord) -> AWSValue {
      let isApplying = service.catalog.clusters(using: group).contains { service.state(of: $0).status == .modifying }
      return [
        "DBSecurityGroupName": .string(group.name), "DBSecurityGroupDescription": .string(group.description),
        "OwnerId": .string(Self.account), "EC2SecurityGroups": [],
        "DBSecurityGroupArn": .string(Self.arn("secgrp", group.name, region: group.region)),
        "IPRanges": .list(
          group.networks.map { ["CIDRIP": .string($0), "Status": isApplying ? "authorizing" : "authorized"] }),
      ]
    }
  }
#endif
