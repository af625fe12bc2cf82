import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisLifecycle
import BorealisParsing
import BorealisService
import BorealisSystem
import Foundation

#if API
  import BorealisAPI
  import BorealisAWSProtocol
#endif

/// `borealis serve`: runs many clusters behind the RDS API.
struct ServeCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "serve", abstract: "Serve the RDS API, so that the AWS CLI, boto3 and Terraform manage clusters.",
    discussion: """
      The first run writes a random access key to DIRECTORY/credentials, and the settings for the AWS tools to \
      DIRECTORY/aws-config. Every run prints the environment variables to export, and then the events of its \
      clusters. Every profile in the credentials file is a valid key, and changes to that file apply immediately.

      Each cluster runs in a process of its own, and keeps running when this command exits. The next run takes \
      over the running clusters and starts the others.

      The backup destination also has the catalog. To rebuild a service whose directory is lost, run this command \
      with an empty directory and the same --backup-to and --key. Without a key, the backup has no secrets.

      With --machine, the clusters are spread over three or more machines, and survive the loss of one. Every machine \
      serves the API and all endpoints. When this command exits, its instances move to the other machines.

      Do not use the Region us-east-1 with version 1 of the AWS CLI, which then sends RDS requests to Amazon \
      unless you specify --endpoint-url.

      Examples:
        borealis serve /srv/rds
        borealis serve /srv/rds --listen 0.0.0.0 --tls-certificate api.pem --tls-key api.key
      """)

  @Argument(help: "The directory for the catalog, the keys and all clusters.") var directory: String
  @Option(help: "The port of the API, or 0 for any free port.") var port: UInt16 = 7480
  @Option(
    help: ArgumentHelp("The IP address of the API. Any but a loopback address requires TLS.", valueName: "address"))
  var listen = "127.0.0.1"
  @Option(help: ArgumentHelp("A PEM file with the API's certificate, followed by its chain.", valueName: "file"))
  var tlsCertificate: String?
  @Option(help: ArgumentHelp("A PEM file with the private key of the certificate.", valueName: "file"))
  var tlsKey: String?
  @Option(
    help: ArgumentHelp(
      "The IPv4 network of which each new cluster gets 256 addresses. Default: a part of 127.0.0.0/8.",
      valueName: "cidr"))
  var addresses: String?
  @Option(
    help: ArgumentHelp(
      "Give the endpoints DNS names in the form of RDS, and keep them in this file, such as /etc/hosts.",
      valueName: "file"))
  var hostsFile: String?
  @Option(
    help: ArgumentHelp(
      "With --machine and --hosts-file, name the endpoints after a pattern such as 'rds-*.example.com'.",
      valueName: "pattern"))
  var endpointNames: String?
  @Option(
    help: ArgumentHelp(
      "The memory for all instances together, such as 8GiB. Default: three quarters of the machine's memory.",
      valueName: "size"))
  var memory: String?
  @Option(
    help: ArgumentHelp(
      """
      The cache on a local disk that all clusters of this machine share: off, a size, a directory, or DIRECTORY,SIZE. \
      It applies to a running cluster from the next start of its process.
      """, valueName: "place"))
  var localCache: String = "auto"
  @Option(
    help: ArgumentHelp(
      """
      The backup destination of the catalog and of new clusters: a directory or s3://bucket/prefix. Default: \
      DIRECTORY/backups.
      """, valueName: "destination"))
  var backupTo: String?
  @Option(
    help: ArgumentHelp(
      "The replication policy of new clusters. Default: full-and-tail, or single with --storage.", valueName: "policy"))
  var replication: String?
  @Option(help: ArgumentHelp("Store the volumes of new clusters in Ceph, at rados:POOL.", valueName: "pool"))
  var storage: String?
  @Option(
    help: ArgumentHelp(
      """
      A registered backend, replication, balancing, scaler or backup-to for all new clusters or for one, such as \
      shop.balancing=zone-aware. You can repeat this option.
      """, valueName: "[cluster.]kind=name"))
  var plugin: [String] = []
  @Option(
    help: ArgumentHelp(
      """
      A key for StorageEncrypted: \(KeyName.forms). The key without a name is the default, and also encrypts the \
      catalog. KmsKeyId selects another one as alias/NAME. You can repeat this option.
      """, valueName: "[name=]key"))
  var key: [String] = []
  @Option(
    help: ArgumentHelp(
      "A former key: the default one for the first run with a new one, or one that has moved.", valueName: "key"))
  var otherKey: [String] = []
  @Option(
    help: ArgumentHelp(
      "The size at which the tables of each cluster stop growing. The tag borealis:storage-limit overrides it.",
      valueName: "size"))
  var storageLimit: String?
  @Option(
    help: ArgumentHelp(
      "A further PostgreSQL extension that master users may create. An untrusted one can make them superusers.",
      valueName: "name"))
  var allowExtension: [String] = []
  @Option(
    help: ArgumentHelp(
      "A further parameter of an extension that parameter groups may set, as MODULE.NAME or MODULE.*.",
      valueName: "name"))
  var allowParameter: [String] = []
  @Option(
    help: ArgumentHelp(
      "Run one machine of a service of several, which `borealis join` has configured in this folder.",
      valueName: "folder"))
  var machine: String?
  @Option(
    help: ArgumentHelp(
      "The time after which the copies of a lost machine are rebuilt on another machine of its zone. Default: 10min.",
      valueName: "duration"))
  var replaceAfter: String?
  @Option(
    help: ArgumentHelp(
      "With --machine, the machines of the service of another Region, for global clusters. You can repeat this option.",
      valueName: "region=addresses"))
  var peer: [String] = []
  @Flag(
    help: """
      Limit the CPU and the memory of each database server to its instance size. It needs root, cgroup v2 and systemd \
      252 or later, and applies to a running cluster from the next start of its process.
      """)
  var enforceSizes = false
  @Flag(help: .private) var lead = false
  /// Only tries the given keys and backup destination; the pods of the Helm chart do that before they adopt a new one.
  @Flag(help: .private) var probe = false
  @Flag(help: "Stop all clusters when this command exits. The next run starts them again.") var stopClusters = false

  #if API
    func run() async throws {
      let (options, certificate) = (try serviceOptions(), try await certificate())
      if probe { return try await onThread(throwing: { try options.probe() }) }
      if !lead, let allowed = options.allowedExtensions { LineWriter.errors.add("warning: \(allowed.warning)") }
      // The leader of several machines starts no cluster.
      if enforceSizes, !lead { try await onThread(throwing: { try ClusterScopes.enable() }) }
      let caches: LocalCacheOptions = try LocalCacheOptions(parsing: localCache)
      if !lead { try await onThread(throwing: { try caches.check() }) }
      MachineCaches.use(caches, in: Self.absolute(directory))
      let (stop, start) = (StopSignal(), SystemClock.wallClock)
      OpenFileLimit.raise()
      if options.machine != nil {
        return try await lead ? runLeader(options, certificate, stop) : runMachine(options, certificate, stop)
      }
      let service = try await LifecycleService(directory: directory, options: options)
      let server: APIServer
      do {
        server = try await APIServer(service: service, address: listen, port: Int(port), certificate: certificate) {
          LineWriter.errors.add(Self.escaped($0))
        }
      } catch {
        await service.close()
        throw ControlError(
          error is SystemError
            ? "cannot write the files for the AWS tools: \(error)"
            : "cannot listen on port \(port) of \(listen): \(error); choose another with --port or --listen")
      }
      announce(server, in: service.directory)
      if !stopClusters { Self.warnAboutFixedCredentials(for: Array(options.keys.values)) }
      let printer = Task { await Self.printEvents(of: service, since: start) }
      await stop.wait()
      await server.close()
      if stopClusters { await service.stopClusters() }
      await service.close()
      printer.cancel()
      await printer.value
      LineWriter.output.add(
        stopClusters
          ? "The API and all clusters have stopped."
          : "The API has stopped, and the clusters keep running. To stop them too, run this command with "
            + "--stop-clusters and end it.")
      await LineWriter.errors.finish()
      await LineWriter.output.finish()
    }

    /// Runs as the leader, and serves the requests that the agents forward until another leader takes over.
    private func runLeader(_ options: LifecycleService.Options, _ certificate: APICertificate?, _ stop: StopSignal)
      async throws
    {
      let start = SystemClock.wallClock
      let service = try await LifecycleService(directory: directory, options: options)
      let site = try await APISite(service, isSecure: certificate != nil) { LineWriter.errors.add(Self.escaped($0)) }
      service.serveMachines({ await site.respond(toForwarded: $0) }, onLoss: { stop.raise() })
      let printer = Task { await Self.printEvents(of: service, since: start) }
      await stop.wait()
      await service.close()
      await site.close()
      printer.cancel()
      await printer.value
      await LineWriter.errors.finish()
      await LineWriter.output.finish()
    }
    private func runMachine(_ options: LifecycleService.Options, _ certificate: APICertificate?, _ stop: StopSignal)
      async throws
    {
      #if Router && Etcd
        guard !stopClusters else {
          throw ValidationError("--stop-clusters does not apply to a service of several machines")
        }
        // The storage nodes of all clusters would otherwise get no more CPU time than one backend of one of them.
        ProcessorShare.own.set(-15)
        let agent = try await onThread(throwing: {
          try MachineAgent(
            directory: directory, options: options,
            etcdVariables: EnvironmentFile.etcdVariables(in: options.machine ?? ""),
            leaderArguments: CommandLine.arguments.dropFirst() + ["--lead"]
          ) { LineWriter.errors.add(Self.escaped("warning: " + $0)) }
        })
        let server: APIServer
        do {
          server = try await APIServer(in: agent.directory, address: listen, port: Int(port), certificate: certificate)
          {
            try await agent.forward(http: $0, isUrgent: $1)
          }
        } catch {
          await onThread { agent.stop() }
          throw ControlError("cannot serve the API on port \(port) of \(listen): \(error)")
        }
        announce(server, in: agent.directory)
        await stop.wait()
        LineWriter.output.add("The instances move to the other machines, and then this machine stops.")
        await onThread { agent.stop() }
        await server.close()
        await LineWriter.errors.finish()
        await LineWriter.output.finish()
      #else
        throw ControlError("a service of several machines needs a build with the traits Router and Etcd")
      #endif
    }

    private func serviceOptions() throws -> LifecycleService.Options {
      var options = LifecycleService.Options()
      options.program = SystemInfo.executable
      options.addresses = addresses
      options.hostsFile = hostsFile.map(Self.absolute)
      options.backupDestination = backupTo.map { $0.contains("://") || $0 == "none" ? $0 : Self.absolute($0) }
      for written in key {
        let named = written.wholeMatch(of: /([A-Za-z0-9_-]+)=(.+)/)
        let (name, key) = named.map { (String($0.1), String($0.2)) } ?? (LifecycleService.Options.defaultKey, written)
        guard options.keys.updateValue(try KeyName.normalized(key), forKey: name) == nil else {
          throw ValidationError(
            "--key is specified twice for the name '\(name)'; give the other keys names, as in orders=KEY")
        }
      }
      options.otherKeys = try otherKey.map(KeyName.normalized)
      options.storage = storage
      for written in plugin {
        guard let match = written.wholeMatch(of: /([^=]+)=(.+)/),
          options.plugins.updateValue(String(match.2), forKey: match.1.lowercased()) == nil
        else { throw ValidationError("each --plugin needs the form KIND=NAME or CLUSTER.KIND=NAME, and its own key") }
      }
      for written in peer {
        guard let match = written.wholeMatch(of: /([^=]+)=(.+)/),
          options.peers.updateValue(listed(String(match.2)), forKey: String(match.1)) == nil
        else { throw ValidationError("each --peer needs the form REGION=ADDRESS,ADDRESS,ADDRESS, and its own Region") }
      }
      options.replication = replication ?? (storage == nil ? options.replication : "single")
      options.machine = machine.map(Self.absolute)
      options.endpointNames = endpointNames
      if let replaceAfter {
        guard machine != nil, let delay = DurationParser.duration(replaceAfter), delay >= .seconds(10) else {
          throw ValidationError("--replace-after needs --machine, and a duration of at least 10s, such as 30min")
        }
        options.replaceAfter = delay
      }
      options.allowedExtensions = try AllowedExtensions(names: allowExtension, parameters: allowParameter)
      options.storageLimit = try storageLimit.map { text in
        guard let bytes = SizeParser.bytes(text) else {
          throw ValidationError("--storage-limit must be a size such as 100GiB")
        }
        return ByteCount(bytes)
      }
      if let memory {
        guard let bytes = SizeParser.bytes(memory), bytes > 0 else {
          throw ValidationError("--memory must be a size with a unit, such as 8GiB")
        }
        options.memory = ByteCount(bytes)
      }
      return options
    }

    /// Checks the address and the TLS options, and returns the certificate if there is one.
    private func certificate() async throws -> APICertificate? {
      guard let isLoopback = HTTPServer.isLoopback(listen) else {
        throw ValidationError("--listen must be an IP address without a port, such as 127.0.0.1 or 0.0.0.0")
      }
      guard let tlsCertificate, let tlsKey else {
        guard tlsCertificate == nil, tlsKey == nil else {
          throw ValidationError("--tls-certificate and --tls-key must be specified together")
        }
        guard isLoopback else {
          throw ValidationError(
            "--listen \(listen) requires --tls-certificate and --tls-key, because requests contain passwords")
        }
        return nil
      }
      let found = await onThread { APICertificate(path: Self.absolute(tlsCertificate), key: Self.absolute(tlsKey)) }
      guard let found else {
        throw ControlError(
          "cannot use \(tlsCertificate) and \(tlsKey) for TLS; they must be readable PEM files with a certificate "
            + "and its unencrypted private key")
      }
      return found
    }

    private func announce(_ server: APIServer, in directory: String) {
      let exports = server.environment.map { "export \($0.name)=\(ShellWord.quoted($0.value))" }
      let lines =
        ["The API accepts requests. To direct the AWS tools to it, run:"] + exports
        + [
          "The CA certificate of the database servers is \(ShellWord.quoted(directory + "/ca.crt"))",
          "To open the console, run: borealis console \(ShellWord.quoted(directory))",
        ]
      LineWriter.output.add(lines.joined(separator: "\n"))
      LineWriter.errors.add(
        "warning: do not use the Region us-east-1 with awscli 1, which then sends RDS requests to Amazon unless you "
          + "specify --endpoint-url")
      guard geteuid() != 0 else { return }
      LineWriter.errors.add(
        "warning: this process is not root, so all clusters share its user ID and are not isolated from each other or "
          + "from the access keys; run it as root if their users do not trust each other")
    }

    /// Warns about credentials for a key service that the clusters inherit, and keep when this command is restarted.
    private static func warnAboutFixedCredentials(for keys: [String]) {
      let environment: [String: String] = ProcessInfo.processInfo.environment.filter { !$0.value.isEmpty }
      let sources: [(kind: String, fixed: String, file: String)] = [
        ("vault:", "VAULT_TOKEN", "VAULT_TOKEN_FILE"), ("kms:", "AWS_ACCESS_KEY_ID", "AWS_SHARED_CREDENTIALS_FILE"),
      ]
      for (kind, fixed, file) in sources where environment[fixed] != nil && keys.contains(where: { $0.hasPrefix(kind) })
      {
        if kind == "vault:", environment[file] != nil { continue }
        LineWriter.errors.add(
          "warning: a running cluster keeps the \(fixed) with which it has started, and stops if that expires or is "
            + "revoked; to renew credentials without a restart, use a file that \(file) names instead")
      }
    }

    /// Prints each new event until the task is cancelled.
    private static func printEvents(of service: LifecycleService, since start: UInt64) async {
      var (next, isLast) = (start, false)
      while !isLast {
        isLast = (try? await Task.sleep(for: .milliseconds(250))) == nil
        for event in service.events(since: next) {
          let time = TimestampFormatter.dateAndTime(Int(event.time / 1_000_000_000), offset: 0)
          let source = [event.region, event.sourceType, event.source].filter { !$0.isEmpty }.joined(separator: " ")
          LineWriter.output.add(escaped("\(time) UTC \(source): \(event.message)"))
          next = max(next, event.time + 1)
        }
      }
    }

    /// Returns a text as one line, with escape sequences in place of control and formatting characters.
    private static func escaped(_ text: String) -> String {
      text.unicodeScalars.map { scalar in
        switch scalar.properties.generalCategory {
        case .control, .format, .lineSeparator, .paragraphSeparator: scalar.escaped(asASCII: true)
        default: String(scalar)
        }
      }.joined()
    }

    private static func absolute(_ path: String) -> String {
      path.hasPrefix("/") ? path : FileManager.default.currentDirectoryPath + "/" + path
    }
  #else
    func run() async throws {
      throw ControlError("this build of borealis does not include the API; build it with `--traits API`")
    }
  #endif
}
