#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem

  extension APIContext {
    /// The types of log that a cluster can export, each with the name of its file if the servers write one.
    static let logTypes = [
      "postgresql": "error/postgresql.log", "error": "error/mysql-error.log",
      "slowquery": "slowquery/mysql-slowquery.log",
      "general": "", "audit": "", "instance": "", "iam-db-auth-error": "",
    ]
    var logGroups: StoredResources {
      StoredResources(service: service, kind: "log group", missingCode: "ResourceNotFoundException")
    }

    /// The operations on CloudWatch log groups, which are empty unless a cluster exports a log to the group's name.
    var logGroupOperations: [AWSOperation] {
      let groups = logGroups
      func changing(
        _ name: String, _ members: [String], _ body: @escaping @Sendable (inout AWSValue, AWSRequest) throws -> Void
      ) -> AWSOperation {
        AWSOperation(.logs, name, members: members) { request in
          try await groups.change(request.logGroupName, for: request) { group, _ in try body(&group, request) }
          return [:]
        }
      }
      return [
        AWSOperation(.logs, "CreateLogGroup", members: ["logGroupName", "tags", "logGroupClass"]) { request in
          guard request.logGroupName.wholeMatch(of: /[A-Za-z0-9._\/#-]{1,512}/) != nil else {
            throw AWSError(
              "InvalidParameterException", "A log group's name can have 512 letters, digits and the signs ._/#-.")
          }
          var group = Self.newLogGroup(request.logGroupName, region: request.region)
          if let name = request.given("logGroupClass") { group["logGroupClass"] = .string(String(name.prefix(32))) }
          try group["tags"].retag(adding: request["tags"].textMembers)
          try await service.change { [group] in
            try groups.add(
              group, named: request.logGroupName, for: request, duplicateCode: "ResourceAlreadyExistsException", to: &$0
            )
          }
          return [:]
        },
        AWSOperation(.logs, "DescribeLogGroups", members: ["logGroupNamePrefix", "limit"]) { request in
          let stored = groups.all(for: request)
          let implied = ([Self.monitoringLogGroup] + exportedLogs(in: request.region).map(\.group))
            .filter { name in !stored.contains { $0["logGroupName"].string == name } }
          var found = (stored + implied.map { Self.newLogGroup($0, region: request.region) })
            .filter { $0["logGroupName"].string?.hasPrefix(request.requiredText("logGroupNamePrefix")) == true }
          found.removeAll { group in
            !request.sees { $0.reach(ofLogGroup: group["logGroupName"].string ?? "", in: request.region) }
          }
          for index in found.indices { found[index]["tags"] = .null }
          return ["logGroups": .list(found)]
        },
        AWSOperation(.logs, "ListTagsForResource", members: ["resourceArn"]) {
          ["tags": try groups.get($0.logGroupName, for: $0)["tags"]]
        },
        changing("DeleteLogGroup", ["logGroupName"]) { group, _ in group = .null },
        changing("PutRetentionPolicy", ["logGroupName", "retentionInDays"]) {
          $0["retentionInDays"] = $1["retentionInDays"]
        },
        changing("DeleteRetentionPolicy", ["logGroupName"]) { group, _ in group["retentionInDays"] = .null },
        changing("TagResource", ["resourceArn", "tags"]) { try $0["tags"].retag(adding: $1["tags"].textMembers) },
        changing("UntagResource", ["resourceArn", "tagKeys"]) {
          try $0["tags"].retag(removing: $1["tagKeys"].strings ?? [])
        },
      ]
    }
    private static func newLogGroup(_ name: String, region: String) -> AWSValue {
      let arn = "arn:aws:logs:\(region):\(account):log-group:\(name)"
      return [
        "logGroupName": .string(name), "arn": .string(arn + ":*"), "logGroupArn": .string(arn),
        "logGroupClass": "STANDARD",
      ]
    }

    /// Returns the logs that the clusters of a Region export, with the names of their groups and files.
    func exportedLogs(in region: String) -> [(group: String, cluster: ClusterRecord, file: String)] {
      service.catalog.clusters.filter { $0.region == region }.flatMap { cluster in
        (cluster.annotations[attribute: StoredSettings.logExports].strings ?? []).map {
          ("/aws/rds/cluster/\(cluster.identifier)/\($0)", cluster, Self.logTypes[$0] ?? "")
        }
      }
    }
  }

  extension LogFile {
    /// Returns up to 10,000 lines from the last mebibyte of the log, with times in milliseconds; blocks.
    ///
    /// The times are made strictly increasing, because they also serve as paging tokens. Lines before the first
    /// timestamp are omitted.
    func events() throws -> [(time: Int, message: [UInt8])] {
      var last = 0
      return try read(from: nil, lines: 10_000).text.split(separator: "\n").compactMap { line in
        if let time = LogTail.time(atStartOf: String(line.prefix(40).trimmingPrefix("# Time: "))) {
          // A line's timestamp is capped at the time of the file's last write. Otherwise, a timestamp that is part of a
          // logged statement, or that is in another time zone, could move all later lines into the future.
          last = max(last, min(Int((time * 1000).rounded()), lastWrittenSeconds * 1000 + 999) - 1)
        }
        guard last > 0 else { return nil }
        last += 1
        return (last, Array(line.utf8))
      }
    }
  }

  extension AWSRequest {
    fileprivate var logGroupName: String {
      given("logGroupName") ?? String(requiredText("resourceArn").split(separator: ":").dropFirst(6).first ?? "")
    }
  }
#endif
