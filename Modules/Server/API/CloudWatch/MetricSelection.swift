#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisMetrics

  /// The recorded metrics that a set of CloudWatch dimensions selects: those of a cluster, a role or an instance.
  struct MetricSelection: Sendable {
    static let namespace = "AWS/RDS"

    let dimensions: [String: String]
    /// The directory of the cluster.
    let directory: String
    let includes: @Sendable (MetricSource) -> Bool

    /// Copies the metrics from other machines; blocks.
    var fetch: @Sendable () -> Void = {}

    /// The recorded metrics of the whole cluster, which the caller must filter with `includes`; blocks.
    var history: MetricHistory {
      fetch()
      return MetricHistory(ofClusterIn: directory)
    }
  }

  extension APIContext {
    /// Returns a selection for each set of dimensions that the clusters have which a request can list.
    func metricSelections(for request: AWSRequest) -> [MetricSelection] {
      service.catalog.clusters.filter { request.lists($0) }.flatMap { cluster in
        let (directory, own) = (service.directory(of: cluster), ["DBClusterIdentifier": cluster.identifier])
        let roles = ["WRITER", "READER"].map { role in
          MetricSelection(dimensions: own.merging(["Role": role]) { $1 }, directory: directory) { source in
            source.instance.map { source == (role == "WRITER" ? .writer($0) : .reader($0)) } ?? false
          }
        }
        let instances = service.state(of: cluster).instances.map(\.record).map { record in
          MetricSelection(dimensions: ["DBInstanceIdentifier": record.identifier], directory: directory) {
            $0.instance == record.id
          }
        }
        return ([MetricSelection(dimensions: own, directory: directory, includes: { _ in true })] + roles + instances)
          .map {
            var selection = $0
            selection.fetch = { service.fetchFiles(of: cluster) }
            return selection
          }
      }
    }
  }
#endif
