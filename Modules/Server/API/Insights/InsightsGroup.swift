#if API
  import Borealis
  import BorealisAWSProtocol
  import BorealisMetrics
  import BorealisSystem

  /// A dimension group of Performance Insights, such as `db.wait_event`.
  struct InsightsGroup: Sendable {
    typealias Dimension = (name: String, value: @Sendable (ActiveSession) -> String)

    static let all = [
      InsightsGroup("db.wait_event", ["name": \.wait, "type": \.waitType]),
      InsightsGroup("db.wait_event_type", ["name": \.waitType]),
      InsightsGroup("db.sql_tokenized", ["id": { identifier(of: $0.statement) }, "statement": \.statement]),
      // Statements are stored only with placeholders instead of their literals, so `db.sql` has the same texts as
      // `db.sql_tokenized`.
      InsightsGroup(
        "db.sql",
        [
          "id": { identifier(of: $0.statement) }, "tokenized_id": { identifier(of: $0.statement) },
          "statement": \.statement,
        ]),
      InsightsGroup("db.user", ["name": \.user]), InsightsGroup("db.host", ["name": \.client]),
      InsightsGroup("db.application", ["name": \.application]), InsightsGroup("db", ["name": \.database]),
    ]

    let name: String
    let dimensions: [Dimension]

    private init(_ name: String, _ dimensions: KeyValuePairs<String, @Sendable (ActiveSession) -> String>) {
      (self.name, self.dimensions) = (name, dimensions.map { ("\(name).\($0.key)", $0.value) })
    }

    /// Returns the ID of a statement, which is its FNV-1a hash.
    static func identifier(of statement: String) -> String {
      let hash = FNV.hash64(statement)
      return String(hash, radix: 16, uppercase: true)
    }

    /// Returns the sessions whose dimensions have the values in `filter`.
    static func filter(_ profile: LoadProfile, by filter: AWSValue) throws(AWSError) -> LoadProfile {
      var profile = profile
      for (name, wanted) in filter.textMembers {
        guard let dimension = all.flatMap(\.dimensions).first(where: { $0.name == name }) else { throw unknown(name) }
        profile = profile.filter { dimension.value($0) == wanted }
      }
      return profile
    }

    /// Groups the sessions as `request`, an AWS `DimensionGroup` structure, specifies, and returns the busiest groups.
    static func top(of profile: LoadProfile, by request: AWSValue) throws(AWSError) -> [(
      dimensions: AWSValue, profile: LoadProfile
    )] {
      guard let group = all.first(where: { $0.name == request["Group"].string }) else {
        throw unknown(request["Group"].string ?? "")
      }
      let (wanted, limit) = (request["Dimensions"].strings, request["Limit"].int ?? 10)
      if let name = wanted?.first(where: { !group.dimensions.map(\.name).contains($0) }) { throw unknown(name) }
      guard (1...25).contains(limit) else { throw .insights("Limit must be from 1 to 25.") }
      let dimensions = group.dimensions.filter { wanted?.contains($0.name) ?? true }
      // A group's key consists of its dimensions' values, joined by line breaks. The key can be split again, because in
      // every entry of `all`, only the last dimension (such as the statement) can contain a line break.
      let groups = profile.groups { session in dimensions.map { $0.value(session) }.joined(separator: "\n") }
      return groups.prefix(limit).map { found in
        let values = found.key.utf8.split(
          separator: 10, maxSplits: max(0, dimensions.count - 1), omittingEmptySubsequences: false)
        let pairs = zip(dimensions.map(\.name), values.map { AWSValue.string(String(Substring($0))) })
        return (.object(Dictionary(pairs) { $1 }), found.profile)
      }
    }

    private static func unknown(_ name: String) -> AWSError {
      .insights("There is no group or dimension \(name.prefix(64)). ListAvailableResourceDimensions lists them.")
    }
  }
#endif
