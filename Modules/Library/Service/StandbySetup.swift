import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisPostgreSQL
import BorealisSystem

/// The options of `borealis up` for a standby cluster; all calls block.
package final class StandbySetup: Sendable {
  private let (uri, slot, copiesAgain): (String?, String?, Bool)
  private let prepared: Guarded<StandbyMode?> = Guarded(nil)

  /// Takes the options; the `slot` "none" means no slot, and nil keeps the present one.
  package init(uri: String? = nil, slot: String? = nil, copiesAgain: Bool = false) {
    (self.uri, self.slot, self.copiesAgain) = (uri, slot, copiesAgain)
  }

  /// Overwrites the arguments of this process that contain `uri`, unless it is known to have no password.
  ///
  /// Every user of the machine can read those arguments.
  package static func hidePassword(in uri: String) {
    guard (try? StandbySource(uri, slot: nil, isFromUser: false))?.hasInlinePassword != false else { return }
    for (index, text) in CommandLine.arguments.enumerated() where text.hasSuffix(uri) {
      guard let argument: UnsafeMutablePointer<CChar> = CommandLine.unsafeArgv[index] else { continue }
      argument.update(repeating: CChar(UInt8(ascii: "*")), count: strlen(argument))
    }
  }

  /// Records the source in a cluster's file, after checking it if a copy is due.
  package func apply(to file: inout ClusterFile, in directory: String) throws {
    guard file.standbyOf != nil || uri != nil && file.isBegun == true else {
      guard !copiesAgain, slot == nil || uri != nil else {
        throw ControlError("--copy-again and --standby-slot apply only to a standby cluster; omit them")
      }
      // The command that has created a standby cluster must still start it after its promotion.
      let warning: String = "warning: --standby-of is ignored, because \(directory) has a cluster that accepts writes"
      return uri == nil ? () : LineWriter.errors.add(warning)
    }
    let source: StandbySource = try source(of: file, in: directory)
    file.standbyOf = ClusterFile.Standby(connection: source.text, slot: source.slot)
    try file.checkStandby()
    if !source.ignoredKeys.isEmpty {
      LineWriter.errors.add("note: --standby-of ignores the parameters \(source.ignoredKeys.joined(separator: ", "))")
    }
    guard file.isBegun == true || copiesAgain else { return prepared.withLock { $0 = StandbyMode(source) } }
    LineWriter.output.add("Checking the source \(source.title).")
    let survey: SourceSurvey.Outcome = try SourceSurvey.run(
      source, parameters: file.engineParameters, directory: ShellWord.quoted(directory))
    if file.isBegun == true, let version = file.initialVersion, version != survey.version {
      throw ControlError("cannot use --engine-version \(version), because the source has \(survey.version); omit it")
    }
    for note in survey.notes { LineWriter.output.add("  - " + printable(note)) }
    // A later name of the superuser is taken when the recovery ends.
    if file.isBegun == true { file.superuser = survey.superuser }
    file.initialVersion = survey.version
    prepared.withLock { $0 = StandbyMode(source, survey: survey, copiesAgain: copiesAgain) }
  }
  private func source(of file: ClusterFile, in directory: String) throws -> StandbySource {
    let name: String? = slot == "none" ? nil : slot ?? file.standbyOf?.slot
    var source: StandbySource = try .init(uri ?? file.standbyOf?.connection ?? "", slot: name, isFromUser: uri != nil)
    guard source.password == nil, file.standbyOf != nil else { return source }
    try file.keyring(in: directory)
    source.password = try ServerSecrets(in: file.secretFolder(in: directory).path).text(StandbySource.passwordName)
    return source
  }

  /// Gives the engine of a standby cluster the password and the result of the checks.
  func configure(_ server: ServerEngine?, _ file: ClusterFile) throws {
    guard file.standbyOf != nil else { return }
    guard let mode = prepared.withLock({ $0 }), let engine = server?.engine as? PostgreSQLEngine else {
      throw ControlError("only `borealis up` can run a standby cluster")
    }
    engine.standby.withLock { $0 = mode }
  }
}

extension ServerEngine {
  /// The source of a standby cluster that has not been promoted.
  var standbySource: StandbySource? { (engine as? PostgreSQLEngine)?.standby.withLock { $0?.source } }
}
