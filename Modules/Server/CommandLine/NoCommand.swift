import ArgumentParser
import BorealisClusterDirectory
import BorealisControl
import BorealisService

/// What runs where a word is none of the commands that `Parent` has: by itself the parser says nothing of what it was
/// to be.
struct NoCommand<Parent: ParsableCommand>: ParsableCommand {
  static var configuration: CommandConfiguration {
    CommandConfiguration(commandName: "no-command", shouldDisplay: false)
  }

  @Argument(parsing: .allUnrecognized, help: .hidden) var words: [String] = []

  func run() throws {
    guard let word = words.first else { return print(BorealisTool.helpMessage(for: Parent.self)) }
    // No key path of a metatype: Swift 6.3.1 crashes.
    let commands = Parent.configuration.subcommands.map { $0.configuration }.filter(\.shouldDisplay).compactMap(
      \.commandName)
    let near = NearestWord.of(word, among: commands).map { "did you mean '\($0)'?" }
    tell("Error: unknown command '\(word)'; \(near ?? "the commands are \(commands.joined(separator: ", "))")")
    // As for everything that the parser refuses.
    throw ExitCode.validationFailure
  }
}
