#if API
  import BorealisClusterDirectory
  import BorealisParsing

  /// The JSON body of a request from the console's web pages; each kind of request uses only some of the fields.
  struct ConsoleRequest: Decodable, Sendable {
    /// A change that a user can make.
    enum Action: String, Decodable, Sendable {
      case create, start, stop, delete, failover, addReader, removeInstance, killWriter, loseZone, restoreZone
      case snapshot, restore, clone, backtrack, switchover, reboot, set, restoreSnapshot, deleteSnapshot

      /// Whether the action concerns an existing cluster.
      var needsCluster: Bool { ![.create, .restoreSnapshot, .deleteSnapshot].contains(self) }
      /// Whether the user must confirm the action by typing the name of the cluster or the snapshot.
      var isDestructive: Bool {
        [.stop, .delete, .removeInstance, .killWriter, .loseZone, .backtrack, .deleteSnapshot].contains(self)
      }
    }

    /// The random code from a login link.
    var code: String?
    /// The `id` of a `MonitoredCluster`.
    var cluster: String?
    var instance: String?
    /// The time range of a chart in seconds since the Unix epoch, and the seconds that each of its points covers.
    var start: UInt32?
    var end: UInt32?
    var period: UInt32?
    var dimension: String?
    var search: String?
    var isSlowOnly: Bool?
    /// A point in time in milliseconds since the Unix epoch.
    var time: UInt64?
    var snapshot: String?
    var sql: String?
    var database: String?
    var allowsWrites: Bool?
    var action: Action?
    var isPreview: Bool?
    var confirmation: String?
    /// The name of the resource that an action creates, or of the setting that it changes.
    var name: String?
    /// The zone or the Region that an action concerns.
    var target: String?
    var engine: String?
    var readers: UInt8?
    var password: String?
    /// The new value of the setting `name`.
    var value: String?

    /// Returns the time range and the period of a chart, or throws if they are invalid or would give more than 1500
    /// points.
    func range() throws(ControlError) -> (times: Range<Int>, period: Int) {
      guard let start, let end, let period, start < end, period > 0, (end - start) / period <= 1500 else {
        throw ControlError("The time range must have a start, a later end, and at most 1500 periods.")
      }
      return (Int(start)..<Int(end), Int(period))
    }
    /// The point in time in the form `2026-12-21T14:03:09.871Z`, which `borealis` and the AWS CLI accept.
    func timestamp() throws(ControlError) -> String {
      guard let time, time / 1000 <= UInt32.max else { throw ControlError("Choose a point in time.") }
      let seconds = TimestampFormatter.dateAndTime(Int(time / 1000), separator: "T")
      return "\(seconds).\(String(1000 + time % 1000).dropFirst())Z"
    }
    /// Returns a field that holds a name, or throws if a command could take it for an option or a path.
    func word(_ member: KeyPath<Self, String?>, _ what: String) throws(ControlError) -> String {
      guard let text = self[keyPath: member], text.wholeMatch(of: /[A-Za-z0-9][A-Za-z0-9._-]{0,127}/) != nil else {
        throw ControlError("Enter \(what) that begins with a letter, and consists of letters, digits and hyphens.")
      }
      return text
    }
  }

  /// A JSON object whose nil members are left out.
  struct JSON: Encodable, ExpressibleByDictionaryLiteral, Sendable {
    private struct Name: CodingKey {
      let stringValue: String
      var intValue: Int? { nil }
      init(stringValue: String) { self.stringValue = stringValue }
      init?(intValue: Int) { nil }
    }
    private let members: [(String, (any Encodable & Sendable)?)]

    init(dictionaryLiteral members: (String, (any Encodable & Sendable)?)...) { self.members = members }

    func encode(to encoder: any Encoder) throws {
      var container = encoder.container(keyedBy: Name.self)
      for case (let name, let value?) in members { try container.encode(value, forKey: Name(stringValue: name)) }
    }
  }
#endif
