extension ClusterStatus {
  /// The encryption, authentication, network and audit settings that are in effect in one process.
  public struct Security: Sendable, Codable, Hashable {
    /// The name of the key that encrypts the cluster at rest; nil if it is not encrypted.
    public var key: String?
    /// The time at which a check last found the key to be usable, in nanoseconds since 1970.
    public var keyCheckedAt: UInt64?
    /// Why the last check of the key failed; nil if it succeeded.
    public var keyProblem: String?
    /// The networks from which clients may connect, besides the cluster's own machines; nil if there is no restriction.
    public var allowedNetworks: [String]?
    /// Whether the endpoints listen beyond the loopback interface and admit all networks.
    public var isOpenToAllNetworks = false
    /// Whether IAM database authentication is enabled.
    public var acceptsIAMTokens = false
    /// The time of the next scheduled rotation of the master user's password, in nanoseconds since 1970.
    public var nextPasswordRotation: UInt64?
    /// The time until which the previous password is still accepted, in nanoseconds since 1970.
    public var previousPasswordExpires: UInt64?
    /// Descriptions of settings that could not be applied, and of failures to rotate a secret or to store audit
    /// records; nil if there are none.
    public var problems: [String]?

    package init() {}
  }
}
