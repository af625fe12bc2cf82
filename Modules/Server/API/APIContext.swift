#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  /// The state and the helpers that the operations of all emulated AWS APIs share.
  struct APIContext: Sendable {
    /// The ID of the single AWS account that owns all resources.
    static let account = "000000000000"

    let service: LifecycleService

    /// Returns the host name by which clients reach the endpoint whose IP address is `address`.
    func host(_ address: String) -> AWSValue { .string(service.hostName(of: address)) }
    /// Returns the ARN of an RDS resource of a type such as `cluster` or `db`; a global cluster has an empty Region.
    static func arn(_ type: String, _ name: String, region: String) -> String {
      "arn:aws:rds:\(region):\(account):\(type):\(name)"
    }
    /// Returns the Region and the lowercased name of an RDS resource, where `text` is its ARN or its name in `region`.
    static func resource(_ text: String, type: String, region: String) -> (region: String, name: String) {
      let parts = text.split(separator: ":", maxSplits: 6, omittingEmptySubsequences: false)
      guard parts.count == 7, parts[0] == "arn", parts[2] == "rds", parts[4] == account, parts[5] == type else {
        return (region, text.lowercased())
      }
      return (String(parts[3]), parts[6].lowercased())
    }
  }
#endif
