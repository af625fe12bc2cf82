#if API
  import BorealisAWSProtocol
  import BorealisSystem
  import Foundation

  /// A secret of Secrets Manager with its versions; times are in nanoseconds since the Unix epoch.
  struct Secret: Codable, Equatable, Sendable {
    /// One value of a secret, whose `stages` are its labels, such as `AWSCURRENT`.
    struct Version: Codable, Equatable, Sendable {
      var id = UUID().uuidString.lowercased()
      var created = SystemClock.wallClock
      var string: String?
      var binary: Data?
      var stages: [String] = []

      /// The password in a version of a master secret.
      var password: String? {
        string.flatMap { try? JSONDecoder().decode([String: String].self, from: Data($0.utf8)) }?["password"]
      }
    }

    static let (current, previous, pending) = ("AWSCURRENT", "AWSPREVIOUS", "AWSPENDING")
    private static let (maximumStages, maximumUnlabeledVersions) = (20, 10)

    let region: String
    let name: String
    let arn: String
    let created: UInt64
    var changed: UInt64
    var description: String?
    var tags: [String: String] = [:]
    /// The versions, the oldest first.
    private(set) var versions: [Version] = []
    /// The time of the request to delete the secret.
    var deleted: UInt64?
    /// The time until which a deleted secret can be restored.
    var expires: UInt64?
    /// The rotation schedule of a master secret.
    var schedule: Schedule?
    /// The ID of the last backtrack after which this secret's password was set in the database again.
    ///
    /// Setting it again is necessary because a backtrack can undo a change of the password.
    var lastBacktrack: String?

    init(region: String, name: String) {
      let suffix = String(
        (0..<6).compactMap { _ in "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ".randomElement() })
      (self.region, self.name) = (region, name)
      arn = "arn:aws:secretsmanager:\(region):\(APIContext.account):secret:\(name)-\(suffix)"
      created = SystemClock.wallClock
      changed = created
    }

    /// Whether the secret holds the master password of a cluster.
    ///
    /// The prefix is unambiguous, because the name of a user's secret cannot contain `!`.
    var isManaged: Bool { name.hasPrefix("rds!") }
    var hasExpired: Bool { expires.map { $0 <= SystemClock.wallClock } ?? false }

    func version(labeled stage: String) -> Version? { versions.first { $0.stages.contains(stage) } }

    /// Throws if the secret is scheduled for deletion.
    func checkNotDeleted() throws(AWSError) {
      guard deleted != nil else { return }
      throw AWSError(
        "InvalidRequestException",
        "You can't perform this operation on the secret because it was marked for deletion. Call RestoreSecret first.")
    }

    /// Adds a version and moves labels to it; a repetition of the request that added it changes nothing.
    mutating func add(_ version: Version, stages: [String] = [current]) throws(AWSError) {
      if let known = versions.first(where: { $0.id == version.id }) {
        if known.string == version.string, known.binary == version.binary { return }
        throw AWSError(
          "ResourceExistsException",
          "Version \(version.id) exists with another value and cannot be changed. Use a new ClientRequestToken.")
      }
      versions.append(version)
      // A secret's first version gets AWSCURRENT even if `stages` lacks that label. Moving AWSCURRENT also moves
      // AWSPREVIOUS to the formerly current version. AWSCURRENT is moved first, so that an AWSPREVIOUS in `stages`
      // prevails.
      if versions.count == 1 || stages.contains(Self.current) { try move(Self.current, to: version.id) }
      for stage in stages { try move(stage, to: version.id) }
    }

    /// Moves a label to the version `id`, or removes the label if `id` is nil.
    ///
    /// Of the versions without a label, only the newest `maximumUnlabeledVersions` are kept.
    mutating func move(_ stage: String, to id: String?) throws(AWSError) {
      guard (1...256).contains(stage.utf8.count) else {
        throw AWSError("InvalidParameterException", "A staging label must have 1 to 256 bytes.")
      }
      let old = version(labeled: stage)?.id
      guard old != id else { return }
      for index in versions.indices {
        versions[index].stages.removeAll { $0 == stage }
        if versions[index].id == id { versions[index].stages.append(stage) }
      }
      if stage == Self.current, let old { try move(Self.previous, to: old) }
      guard versions.flatMap(\.stages).count <= Self.maximumStages else {
        throw AWSError(
          "LimitExceededException", "A secret can have at most \(Self.maximumStages) staging labels. Remove one first.")
      }
      let excess = versions.filter(\.stages.isEmpty).dropLast(Self.maximumUnlabeledVersions).map(\.id)
      versions.removeAll { excess.contains($0.id) }
    }
  }
#endif
