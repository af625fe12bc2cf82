import ArgumentParser
import BorealisClusterDirectory
import BorealisControl
import BorealisService

/// The default subcommand of `Parent`, which reports an unknown command and suggests the closest one.
///
/// ArgumentParser's own error would only say that the argument is unexpected.
struct NoCommand<Parent: ParsableCommand>: ParsableCommand {
  static var configuration: CommandConfiguration {
    CommandConfiguration(commandName: "no-command", shouldDisplay: false)
  }

  @Argument(parsing: .allUnrecognized, help: .hidden) var words: [String] = []

  func run() throws {
    guard let word = words.first else { return print(BorealisTool.helpMessage(for: Parent.self)) }
    // The first closure cannot be a key path, because Swift 6.3.1 crashes on key paths of metatypes.
    let commands = Parent.configuration.subcommands.map { $0.configuration }.filter(\.shouldDisplay).compactMap(
      \.commandName)
    let near = NearestWord.of(word, among: commands).map { "did you mean '\($0)'?" }
    printToStderr("Error: unknown command '\(word)'; \(near ?? "the commands are \(commands.joined(separator: ", "))")")
    // This is the exit code that ArgumentParser uses for all usage errors.
    throw ExitCode.validationFailure
  }
}
