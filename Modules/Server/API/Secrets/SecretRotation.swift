#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem

  extension APIContext {
    static func randomPassword() -> String {
      let alphabet = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
      return String((0..<28).compactMap { _ in alphabet.randomElement() })
    }

    /// The operations that rotate the master secrets of clusters.
    var rotationOperations: [AWSOperation] {
      let members = ["SecretId", "ClientRequestToken", "RotationRules", "RotateImmediately"]
      return [
        AWSOperation(.secretsManager, "RotateSecret", members: members) { try await rotateSecret($0) },
        AWSOperation(.secretsManager, "CancelRotateSecret", members: ["SecretId"]) { request in
          try await service.change { catalog in
            var secret = try request.secret(in: catalog)
            secret.schedule = nil
            catalog.store(secret)
            return secret.identity
          }
        },
      ]
    }

    private func rotateSecret(_ request: AWSRequest) async throws -> AWSValue {
      let secret = try request.secret(in: service.catalog)
      guard let cluster = service.catalog.owner(of: secret) else {
        throw AWSError(
          "InvalidRequestException",
          "Only the master secret of a cluster can be rotated, because the service runs no functions.")
      }
      let schedule = try Secret.Schedule(request["RotationRules"])
      let id = request["ClientRequestToken"].string
      // The request token becomes the new version's ID, so a repeated request does not rotate the password again.
      if request["RotateImmediately"] != false, !secret.versions.contains(where: { $0.id == id }) {
        do { try await rotatePassword(of: cluster, versionID: id) } catch let error as LifecycleError
          where !error.isOutcomeUnknown
        {
          throw AWSError("InvalidRequestException", error.description)
        }
      }
      return try await service.change { catalog in
        var secret = try request.secret(in: catalog)
        secret.schedule = schedule ?? secret.schedule
        catalog.store(secret)
        return secret.identity(with: ["VersionId": AWSValue(secret.versions.last?.id)])
      }
    }
    private func rotatePassword(of cluster: ClusterRecord, versionID: String? = nil) async throws {
      let password = Self.randomPassword()
      var settings = ClusterSettings()
      settings.rotatesPassword = true
      settings.edit = { catalog, cluster in
        guard catalog.masterSecret(of: cluster) != nil else {
          throw LifecycleError(.invalidState, .cluster, "The master password is no longer managed.")
        }
        catalog.putMasterSecret(of: cluster, password: password, versionID: versionID)
      }
      try await service.modifyCluster(cluster, password: password, settings: settings)
    }

    /// Starts scheduled rotations and reapplies passwords that a backtrack may have undone, until the task is canceled.
    func maintainMasterSecrets() async {
      while (try? await Task.sleep(for: .seconds(1))) != nil {
        let catalog = service.catalog
        for cluster in catalog.clusters where !cluster.isDeleting {
          let backtrack = cluster.backtracks.last { $0.status == .completed }?.id
          guard backtrack != nil || catalog.hasRotationSchedule(cluster),
            let secret = catalog.managedSecret(of: cluster)
          else { continue }
          if backtrack != secret.lastBacktrack {
            // After a failure, `lastBacktrack` is unchanged, so this is retried in a second.
            try? await service.change { $0.reapplyMasterSecret(of: cluster, after: backtrack) }
          } else if secret.nextRotation.map({ $0 <= SystemClock.wallClock }) == true {
            // A failed rotation stays due, and is retried in a second. It fails, for example, while the previous
            // rotation's password has not been set in the database yet.
            try? await rotatePassword(of: cluster)
          }
        }
      }
    }
  }

  extension Secret {
    /// The interval of automatic rotations.
    struct Schedule: Codable, Equatable, Sendable {
      let hours: Int
      /// The expression with which the interval was specified, or nil for a number of days.
      let expression: String?
      let since: UInt64

      /// Reads `RotationRules`, or returns nil if there are none.
      init?(_ rules: AWSValue) throws(AWSError) {
        guard rules.object?.isEmpty == false else { return nil }
        (expression, since) = (rules["ScheduleExpression"].string, SystemClock.wallClock)
        let rate = expression?.wholeMatch(of: /rate\(([0-9]{1,5}) (hour|day)s?\)/)
        let days = rules["AutomaticallyAfterDays"].int.map { min(max($0, 0), 10_000) }
        hours = rate.map { (Int($0.1) ?? 0) * ($0.2 == "day" ? 24 : 1) } ?? (days ?? 0) * 24
        guard (4...24_000).contains(hours), (expression == nil) != (days == nil), rules["Duration"] == .null else {
          throw .invalidSecretParameter(
            "Specify either AutomaticallyAfterDays or a ScheduleExpression such as rate(30 days), from 4 hours to "
              + "1000 days. Cron expressions and Duration are not supported.")
        }
      }
      var rules: AWSValue {
        expression.map { ["ScheduleExpression": .string($0)] } ?? ["AutomaticallyAfterDays": AWSValue(hours / 24)]
      }
    }
    var nextRotation: UInt64? {
      schedule.map { max($0.since, versions.last?.created ?? 0) + UInt64($0.hours) * 3_600_000_000_000 }
    }
  }
#endif
