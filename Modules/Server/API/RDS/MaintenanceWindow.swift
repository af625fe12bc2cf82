#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem

  /// The weekly period in UTC in which the changes that were requested without `ApplyImmediately` are applied.
  struct MaintenanceWindow: Sendable {
    static let member = "PreferredMaintenanceWindow"
    private static let weekMinutes = 7 * 24 * 60

    private(set) var text = "sun:05:00-sun:05:30"
    /// The start in minutes since Thursday 00:00, because the Unix epoch began on a Thursday.
    private var start = (3 * 24 + 5) * 60
    private var minutes = 30

    /// Parses a window such as `sun:05:00-sun:06:00`.
    init?(_ written: String) {
      text = written.prefix(32).lowercased()
      let ends = text.split(separator: "-", omittingEmptySubsequences: false).map { end -> Int? in
        guard let match = end.wholeMatch(of: /([a-z]{3}):([01][0-9]|2[0-3]):([0-5][0-9])/),
          let day = ["thu", "fri", "sat", "sun", "mon", "tue", "wed"].firstIndex(of: match.1),
          let hour = Int(match.2), let minute = Int(match.3)
        else { return nil }
        return (day * 24 + hour) * 60 + minute
      }
      guard ends.count == 2, let first = ends[0], let last = ends[1] else { return nil }
      start = first
      minutes = (last - first + Self.weekMinutes) % Self.weekMinutes
    }
    /// Returns the window of an instance, or else that of its cluster, or else the default one.
    init(of cluster: ClusterRecord, _ instance: InstanceRecord? = nil) {
      let texts = [instance?.annotations, cluster.annotations].compactMap { $0?[attribute: Self.member].string }
      if let stored = texts.first.flatMap({ Self($0) }) { self = stored }
    }

    /// Returns whether the window includes a time in nanoseconds since 1970.
    func contains(_ time: UInt64) -> Bool {
      (Int(time / 60_000_000_000) - start + Self.weekMinutes) % Self.weekMinutes <= minutes
    }
  }

  extension APIContext {
    /// Applies the deferred changes whose window is open, until the task is canceled.
    func maintainDuringWindows() async {
      var reported: [String: String] = [:]
      func attempt(_ id: String, in cluster: ClusterRecord, _ change: () async throws -> Void) async {
        do { try await change() } catch {
          guard reported.updateValue("\(error)", forKey: id) != "\(error)" else { return }
          service.post(
            "A pending modification cannot be applied yet: \(error)", category: "maintenance",
            sourceType: "db-cluster", source: cluster.identifier, region: cluster.region)
        }
      }
      while (try? await Task.sleep(for: .seconds(2))) != nil {
        for cluster in service.catalog.clusters where !cluster.isDeleting {
          let now = SystemClock.wallClock
          let due = cluster.instances.filter {
            $0.deferredClass != nil && MaintenanceWindow(of: cluster, $0).contains(now)
          }
          let isDue = cluster.deferredVersion != nil && MaintenanceWindow(of: cluster).contains(now)
          guard isDue || !due.isEmpty, case let state = service.state(of: cluster), state.status == .available,
            state.instances.allSatisfy({ $0.status == .available })
          else { continue }
          // Each change restarts a server. To keep the cluster serving, only one change is started at a time, and
          // readers are changed before the writer.
          let writer = state.instances.first(where: \.isWriter)?.record.id
          if let instance = due.first(where: { $0.id != writer }) ?? due.first {
            var settings = InstanceSettings()
            settings.timing = .withDeferred
            await attempt(instance.id, in: cluster) {
              try await service.modifyInstance(instance, of: cluster, settings: settings)
            }
          } else {
            var settings = ClusterSettings()
            settings.timing = .withDeferred
            await attempt(cluster.id, in: cluster) { try await service.modifyCluster(cluster, settings: settings) }
          }
        }
      }
    }
  }

  extension AWSRequest {
    /// When to apply those changes of this request that need a server restart.
    ///
    /// `.withDeferred` applies them at once, together with any changes that were waiting for the maintenance window.
    var timing: ChangeTiming { self["ApplyImmediately"] == true ? .withDeferred : .deferred }
  }
#endif
