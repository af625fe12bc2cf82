import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisEncryption
import BorealisService
import BorealisSystem
import Foundation

/// `borealis fs`.
struct FileSystemCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "fs", abstract: "Manage the files on a volume that is not in use.",
    discussion: """
      Examples:
        borealis fs ls /srv/volume /
        borealis fs put /srv/volume shop.sqlite /main.db
      """,
    subcommands: [
      FormatCommand.self, ListCommand.self, PrintCommand.self, PutCommand.self, GetCommand.self, UsageCommand.self,
      RemoveCommand.self, MakeDirectoryCommand.self, CheckCommand.self, NoCommand<FileSystemCommand>.self,
    ], defaultSubcommand: NoCommand<FileSystemCommand>.self)
}

/// `borealis format`: the same as `borealis fs format`.
struct FormatCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "format",
    abstract: "Create a volume in a directory, if none exists, and an empty file system on it.")
  @Argument(help: "The volume directory.") var directory: String

  func run() throws {
    let mounted = try MountedDirectory(directory, format: true)
    defer { mounted.close() }
    if getuid() != 0 {
      // The user who creates the file system must be able to write to it.
      var owner = AttributeChange()
      owner.uid = getuid()
      owner.gid = getgid()
      try mounted.files.setAttributes(of: .root, owner)
      try mounted.files.syncAll()
    }
    print("\(directory): created a file system with \(mounted.files.pageSize)-byte pages and six copies in three zones")
  }
}

/// A volume directory whose storage nodes and file system are open in this process.
///
/// The process that opens a volume becomes its writer, so no other process may be using the directory. The directory
/// may belong to a stopped cluster.
struct MountedDirectory {
  let fleet: StorageFleet
  let volume: Volume
  let files: VolumeFileSystem
  /// How many copies the volume keeps.
  let copies: Int

  init(_ directory: String, format: Bool = false) throws {
    try IdentityGuard(directory).check(.volume)
    let file = try ClusterFile.load(from: directory)
    let metadata = try FileMetadataStore(directory: directory).load()
    if !format, metadata == nil, file?.storage == nil, file?.nodes == nil {
      throw ValidationError("\(directory) does not contain a volume; create one with `borealis format \(directory)`")
    }
    var options = VolumeOptions()
    // The policy of a local volume comes from its own metadata, because the directory may have no `cluster.json`.
    if let name = file?.storage == nil && file?.nodes == nil ? metadata?.policy : file?.replication {
      guard let policy = PluginRegistry.policies.first(where: { $0.name == name }) else {
        throw ValidationError(
          """
          cannot open the volume in \(directory): its replication policy '\(name)' is not built in; use the \
          program that created it
          """)
      }
      options.policy = policy
    }
    copies = options.policy.copies
    // Without `cluster.json`, the number of spares follows from the folder `nodes`, which has one entry per storage
    // node: one for each copy, and one for each spare.
    let spares = max(0, Files.names(in: directory + "/nodes").count - copies)
    var storage = try file?.volume(in: directory)
    storage?.replication = options.policy
    fleet = try storage?.open() ?? StorageFleet.files(at: directory, policy: options.policy, spares: spares)
    let command = CommandLine.arguments.dropFirst()
    let isRecorded = CommandAudit(in: directory)?.add(
      "request", "borealis " + command.prefix(command.first == "fs" ? 2 : 1).joined(separator: " "))
    if file != nil, isRecorded != true {
      printToStderr("warning: this command could not be recorded in the audit trail of \(directory)")
    }
    do {
      volume =
        try Volume.isMissing(on: fleet.access)
        ? try Volume.create(on: fleet, options: options) : try Volume.open(on: fleet, options: options)
    } catch {
      fleet.stop()
      throw error
    }
    do {
      files = try format ? VolumeFileSystem.format(on: volume) : VolumeFileSystem.mount(volume)
    } catch {
      volume.close()
      fleet.stop()
      throw error
    }
  }
  /// Stops everything; what was not synced may be lost.
  func close() {
    volume.close()
    fleet.stop()
  }
  /// Runs `body`, then makes everything durable.
  static func with(_ directory: String, _ body: (VolumeFileSystem) throws -> Void) throws {
    let mounted = try MountedDirectory(directory)
    defer { mounted.close() }
    try body(mounted.files)
    try mounted.files.unmount()
  }
}

extension VolumeFileSystem {
  /// The number of bytes that are copied at a time between a local file and a file on the volume.
  static let copyBytes = 1 << 20

  /// Calls `body` with every entry of a directory.
  func forEachEntry(of directory: InodeNumber, _ body: (DirectoryEntry) throws -> Void) throws {
    var cookie: UInt64 = 0
    while true {
      let batch = try list(directory, after: cookie)
      guard let last = batch.last else { return }
      for entry in batch { try body(entry) }
      cookie = last.cookie
    }
  }
}
