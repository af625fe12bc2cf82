import ArgumentParser
import BorealisClusterDirectory
import BorealisLifecycle

/// `borealis branch`.
struct BranchCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "branch", abstract: "Create and delete short-lived copies of a service's clusters.",
    discussion: """
      These commands work on any machine that reaches the service's API. They take the endpoint, the Region and the \
      access key from the environment variables and the profiles of the AWS tools, and have no default endpoint.

      Examples:
        borealis branch create shop shop-pr-12 --lifetime 2h
        borealis branch delete shop-pr-12
      """,
    subcommands: [Create.self, Delete.self])

  struct Options: ParsableArguments {
    @Option(help: ArgumentHelp("The profile of the AWS tools. Default: AWS_PROFILE.", valueName: "name"))
    var profile: String?
    @Option(help: ArgumentHelp("The Region. Default: AWS_REGION, or that of the profile.", valueName: "region"))
    var region: String?
    @Option(
      help: ArgumentHelp("The service's API. Default: AWS_ENDPOINT_URL, or that of the profile.", valueName: "url"))
    var endpointUrl: String?
  }

  struct Create: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Create a branch, wait until it is available, and print its connection URI.",
      discussion: """
        A branch is a clone with a serverless instance that pauses when it is idle. It has all the data of its parent, \
        but none of its passwords, user mappings, subscriptions, slots, replication sources and scheduled jobs. The \
        URI contains the new password of the master user, and is the only text on standard output.
        """)
    @Argument(help: "The identifier of the cluster to copy.") var parent: String
    @Argument(help: "The identifier of the branch.") var name: String
    @Option(
      help: ArgumentHelp("The time after which the service deletes the branch, such as 2h.", valueName: "duration"))
    var lifetime: String = BranchRecord.unlimited
    @OptionGroup var options: Options

    func validate() throws {
      guard (try? BranchRequest(lifetime)) == nil else { return }
      throw ValidationError("invalid value '\(lifetime)' for --lifetime: specify 1s to 365d with a unit, such as 2h")
    }

    func run() throws { print(try RemoteBranch(name, options).create(from: parent, lifetime: lifetime)) }
  }

  struct Delete: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Delete a branch with its instances, and wait until it is gone.",
      discussion: "Its backup is kept for a day. The command also succeeds if the branch does not exist.")
    @Argument(help: "The identifier of the branch.") var name: String
    @OptionGroup var options: Options

    func run() throws {
      print(try RemoteBranch(name, options).delete() ? "Branch \(name) is deleted." : "Branch \(name) does not exist.")
    }
  }
}

#if !S3
  /// A placeholder for builds without an HTTP client.
  struct RemoteBranch {
    init(_: String, _: BranchCommand.Options) throws {
      throw ControlError("this build of borealis cannot call a service; rebuild it with the trait S3")
    }
    func create(from _: String, lifetime _: String) throws -> String { "" }
    func delete() throws -> Bool { false }
  }
#endif
