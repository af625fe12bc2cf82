#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem

  extension APIContext {
    /// The operations of cluster parameter groups and of instance parameter groups.
    var parameterGroupOperations: [AWSOperation] {
      [.cluster, .instance].flatMap { ParameterGroupHandlers(service: service, kind: $0).operations }
    }
  }

  /// The operations of one kind of parameter group, which differ from those of the other kind only in their names.
  private struct ParameterGroupHandlers: Sendable {
    let service: LifecycleService
    let kind: ParameterGroupRecord.Kind

    private var prefix: String { kind == .cluster ? "DBCluster" : "DB" }
    private var noun: String { prefix + "ParameterGroup" }
    private var arnType: String { kind == .cluster ? "cluster-pg" : "pg" }

    var operations: [AWSOperation] {
      let (name, family, listing) = (noun + "Name", "DBParameterGroupFamily", ["Filters", "MaxRecords", "Marker"])
      let defaults = "DescribeEngineDefault\(kind == .cluster ? "Cluster" : "")Parameters"
      let copying = ["Source\(noun)Identifier", "Target\(noun)Identifier", "Target\(noun)Description"]
      return [
        AWSOperation(.rds, "Create\(noun)", members: [name, family, "Description", "Tags"]) { request in
          let group = try await service.createParameterGroup(
            request.requiredText(name), kind: kind, family: request.requiredText(family),
            description: request.requiredText("Description"), in: request.region,
            annotations: Annotations(tags: try request.tags()))
          return [noun: describe(group)]
        },
        AWSOperation(.rds, "Copy\(noun)", members: copying + ["Tags"]) { request in
          let (region, name) = APIContext.resource(
            request.requiredText(copying[0]), type: arnType, region: request.region)
          let source = try await onThread(throwing: {
            try service.catalog.parameterGroup(name, kind: kind, region: region)
          })
          var annotations = source.annotations
          annotations.tags = try request.tags()
          let group = try await service.createParameterGroup(
            request.requiredText(copying[1]), kind: kind, family: source.family,
            description: request.requiredText(copying[2]), in: request.region, annotations: annotations,
            parameters: source.parameters)
          return [noun: describe(group)]
        },
        AWSOperation(.rds, "Describe\(noun)s", members: [name] + listing) { request in
          try await onThread(throwing: { try describeGroups(request) })
        },
        AWSOperation(.rds, "Modify\(noun)", members: [name, "Parameters"]) { try await modify($0) },
        AWSOperation(.rds, "Reset\(noun)", members: [name, "Parameters", "ResetAllParameters"]) { try await reset($0) },
        AWSOperation(.rds, "Delete\(noun)", members: [name]) { request in
          try await service.deleteParameterGroup(groupName(request), kind: kind, in: request.region)
          return [:]
        },
        AWSOperation(.rds, "Describe\(prefix)Parameters", members: [name, "Source"] + listing) { request in
          try await onThread(throwing: {
            let group = try group(request)
            return try describeParameters(request, family: group.family, group: group)
          })
        },
        AWSOperation(.rds, defaults, members: [family] + listing) { request in
          var page = try await onThread(throwing: {
            try describeParameters(request, family: request.requiredText(family), group: nil)
          })
          page[family] = request[family]
          return ["EngineDefaults": page]
        },
      ]
    }

    private func groupName(_ request: AWSRequest) -> String {
      let text = request.requiredText(noun + "Name")
      let found = APIContext.resource(text, type: arnType, region: request.region)
      return found.region == request.region ? found.name : text
    }
    private func group(_ request: AWSRequest) throws -> ParameterGroupRecord {
      try service.catalog.parameterGroup(groupName(request), kind: kind, region: request.region)
    }
    private func describe(_ group: ParameterGroupRecord) -> AWSValue {
      [
        noun + "Name": .string(group.name), "DBParameterGroupFamily": .string(group.family),
        "Description": .string(group.description),
        noun + "Arn": .string(APIContext.arn(arnType, group.name, region: group.region)),
      ]
    }
    private func describeGroups(_ request: AWSRequest) throws -> AWSValue {
      _ = try request.filters(allowing: [])
      let isNamed = request[noun + "Name"] != .null
      let groups = isNamed ? [try group(request)] : service.catalog.parameterGroups(kind, in: request.region)
      let visible: [ParameterGroupRecord] = groups.filter { group in
        request.sees { $0.reach(ofGroup: group.name, kind: kind, in: request.region) }
      }
      return try request.page(visible, as: noun + "s", key: \.name, describe: describe)
    }

    private func describeParameters(_ request: AWSRequest, family: String, group: ParameterGroupRecord?) throws
      -> AWSValue
    {
      let names = try request.filters(allowing: ["parameter-name"])["parameter-name"]
      let wanted = request["Source"].string.map { ["customer": "user", "engine": "engine-default"][$0] ?? $0 }
      guard ["user", "system", "engine-default"].contains(wanted ?? "user") else {
        throw AWSError("InvalidParameterValue", "The source is invalid; use user, system or engine-default.")
      }
      let (known, values) = (try InstalledEngine.find(family: family).parameters(), group?.parameters ?? [:])
      let methods = group?.annotations[attribute: "ApplyMethods"].textMembers ?? [:]
      func source(_ name: String) -> String {
        values[name] != nil ? "user" : known[name]?.isPreset == true ? "system" : "engine-default"
      }
      let listed = Set(known.keys).union(values.keys).filter { name in
        names?.contains(name) != false && wanted ?? source(name) == source(name)
      }
      return try request.page(Array(listed), as: "Parameters", key: \.self) { name in
        let definition = known[name]
        return [
          "ParameterName": .string(name), "ParameterValue": AWSValue(values[name] ?? definition?.defaultValue),
          "Description": AWSValue(definition?.description), "Source": .string(source(name)),
          "ApplyType": definition?.isStatic == true ? "static" : "dynamic",
          "DataType": .string(definition?.dataType ?? "string"), "AllowedValues": AWSValue(definition?.allowedValues),
          "IsModifiable": .bool(definition?.isModifiable ?? true),
          "ApplyMethod": .string(methods[name] ?? "pending-reboot"), "SupportedEngineModes": ["provisioned"],
        ]
      }
    }

    private func modify(_ request: AWSRequest) async throws -> AWSValue {
      let known = try await onThread(throwing: { try InstalledEngine.find(family: group(request).family).parameters() })
      var (values, methods) = ([String: String?](), [String: String]())
      for parameter in request["Parameters"].list ?? [] {
        guard let name = parameter["ParameterName"].string?.lowercased(),
          let value = parameter["ParameterValue"].string,
          case let method = parameter["ApplyMethod"].string ?? "pending-reboot",
          ["immediate", "pending-reboot"].contains(method)
        else {
          throw AWSError(
            "InvalidParameterValue",
            "Each parameter needs a ParameterName, a ParameterValue, and the ApplyMethod immediate or pending-reboot.")
        }
        if method == "immediate", known[name]?.isStatic == true, known[name]?.isModifiable == true {
          throw AWSError(
            "InvalidParameterCombination",
            "You cannot use immediate apply method for static parameter \(name); use pending-reboot.")
        }
        (values[name], methods[name]) = (value, method)
      }
      try await service.checkParameters(values, ofGroup: groupName(request), kind: kind, in: request.region)
      return try await store(values, methods: methods, request)
    }

    private func reset(_ request: AWSRequest) async throws -> AWSValue {
      var names = (request["Parameters"].list ?? []).compactMap { $0["ParameterName"].string?.lowercased() }
      guard names.isEmpty == request["ResetAllParameters"].bool ?? names.isEmpty else {
        throw AWSError("InvalidParameterCombination", "Specify either ResetAllParameters or a list of parameters.")
      }
      if names.isEmpty { names = Array(try await onThread(throwing: { try group(request) }).parameters.keys) }
      return try await store(Dictionary(names.map { ($0, nil) }) { $1 }, methods: [:], request)
    }

    private func store(_ values: [String: String?], methods: [String: String], _ request: AWSRequest) async throws
      -> AWSValue
    {
      let (name, region) = (groupName(request), request.region)
      try await service.change { catalog in
        try catalog.setParameters(values, ofGroup: name, kind: kind, region: region)
        let resource: LifecycleError.Resource = kind == .cluster ? .clusterParameterGroup : .instanceParameterGroup
        try catalog.withAnnotations(of: resource, name, in: region) { annotations in
          for key in values.keys { annotations[attribute: "ApplyMethods"][key] = AWSValue(methods[key]) }
        }
      }
      return [noun + "Name": .string(name)]
    }
  }
#endif
