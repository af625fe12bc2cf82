#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  /// The fields of a request that only the API module interprets, such as the maintenance window.
  ///
  /// The catalog stores them as named JSON values, called attributes, in the `Annotations` of a cluster or an instance.
  struct StoredSettings: Sendable {
    /// The fields that have the same name in a request and in the resource's description.
    static let plainMembers = [
      "PreferredBackupWindow", "PreferredMaintenanceWindow", "AutoMinorVersionUpgrade", "CopyTagsToSnapshot",
      "NetworkType", "PubliclyAccessible", "EngineLifecycleSupport", "DatabaseInsightsMode", "AvailabilityZones",
      "MonitoringInterval", "MonitoringRoleArn", "PerformanceInsightsRetentionPeriod", APIContext.authorityMember,
    ]
    /// The members for Enhanced Monitoring and Performance Insights, which clusters and instances both have.
    static let monitoringMembers = [
      "MonitoringInterval", "MonitoringRoleArn", "EnablePerformanceInsights", "PerformanceInsightsRetentionPeriod",
    ]
    private static let choices: KeyValuePairs = [
      "NetworkType": ["IPV4", "DUAL"], "DatabaseInsightsMode": ["standard"], "EngineMode": ["provisioned"],
      "StorageType": ["aurora", "aurora-iopt1"], APIContext.authorityMember: APIContext.authorities,
      "EngineLifecycleSupport": ["open-source-rds-extended-support", "open-source-rds-extended-support-disabled"],
    ]

    static let logExports = "EnabledCloudwatchLogsExports"

    /// The values by the name of their attribute; `.null` removes an attribute.
    var values: [String: AWSValue] = [:]
    /// The log types whose export to CloudWatch Logs the request enables, and those whose export it disables.
    let logs: (enabled: [String], disabled: [String])

    /// Reads the members of a request, and refuses those that ask for a feature that does not exist.
    init(_ request: AWSRequest, context: APIContext) throws {
      let change = request["CloudwatchLogsExportConfiguration"]
      logs = (
        request["EnableCloudwatchLogsExports"].strings ?? change["EnableLogTypes"].strings ?? [],
        change["DisableLogTypes"].strings ?? []
      )
      guard logs.enabled.allSatisfy(APIContext.logTypes.keys.contains) else {
        throw AWSError.rdsCombination(
          "The types of log are \(APIContext.logTypes.keys.sorted().joined(separator: ", ")).")
      }
      try Self.checkValues(request)
      for member in Self.plainMembers + ["VpcSecurityGroupIds", "EnablePerformanceInsights"]
      where request[member] != .null {
        values[member] = request[member] == "" ? AWSValue.null : request[member]
      }
      if let window = request.given(MaintenanceWindow.member) {
        values[MaintenanceWindow.member] = .string(window.lowercased())
      }
      if let name = request.given("DBSubnetGroupName")?.lowercased() {
        guard context.hasSubnetGroup(name, region: request.region) else {
          throw AWSError("DBSubnetGroupNotFoundFault", "Subnet group \(name.prefix(256)) was not found.")
        }
        values["DBSubnetGroupName"] = .string(name)
      }
    }

    func write(to annotations: inout Annotations) {
      for (name, value) in values { annotations[attribute: name] = value }
      let exported = Set((annotations[attribute: Self.logExports].strings ?? []) + logs.enabled).subtracting(
        logs.disabled)
      annotations[attribute: Self.logExports] = exported.isEmpty ? .null : AWSValue(exported.sorted())
    }

    private static func checkValues(_ request: AWSRequest) throws {
      for (member, allowed) in choices {
        guard let value = request.given(member), !allowed.contains(value) else { continue }
        throw AWSError.rdsValue(
          "\(member) \(value.prefix(64)) is not supported. Specify \(allowed.joined(separator: " or ")).")
      }
      guard EnhancedMonitoring.intervals.contains(request["MonitoringInterval"].int ?? 0) else {
        throw AWSError.rdsValue("MonitoringInterval is not valid. Specify 0, 1, 5, 10, 15, 30 or 60.")
      }
      guard [0, 7].contains(request["PerformanceInsightsRetentionPeriod"].int ?? 7),
        request.requiredText("MonitoringRoleArn").utf8.count <= 2048
      else {
        throw AWSError.rdsValue(
          "PerformanceInsightsRetentionPeriod must be 7, and MonitoringRoleArn at most 2048 bytes.")
      }
      if let window = request.given("PreferredBackupWindow"),
        window.wholeMatch(of: /([01][0-9]|2[0-3]):[0-5][0-9]-([01][0-9]|2[0-3]):[0-5][0-9]/) == nil
      {
        throw AWSError.rdsValue("PreferredBackupWindow is not valid. Use the form 07:00-09:00.")
      }
      if let window = request.given(MaintenanceWindow.member), MaintenanceWindow(window) == nil {
        throw AWSError.rdsValue(
          "PreferredMaintenanceWindow is not valid. Use the form sun:05:00-sun:06:00.")
      }
      let (groups, zones) = (request["VpcSecurityGroupIds"].strings ?? [], request["AvailabilityZones"].strings ?? [])
      guard groups.count <= 16, groups.allSatisfy({ $0.utf8.count <= 255 }), zones.count <= 3 else {
        throw AWSError.rdsValue("Specify at most 3 Availability Zones and 16 security groups of up to 255 bytes.")
      }
      for zone in zones { _ = try request.zone(named: zone) }
    }
  }

  extension AWSRequest {
    /// Returns a member as text, or nil if it is absent or empty.
    func given(_ member: String) -> String? { self[member].string.flatMap { $0.isEmpty ? nil : $0 } }

    /// Returns the letter of an Availability Zone of the request's Region.
    func zone(named name: String) throws -> String {
      guard let letter = ["a", "b", "c"].first(where: { region + $0 == name }) else {
        throw AWSError.rdsValue(
          "The Availability Zone \(name.prefix(64)) does not exist. Specify \(region)a, \(region)b or \(region)c.")
      }
      return letter
    }
  }
#endif
