import ArgumentParser
import BorealisClusterDirectory
import BorealisService
import BorealisSystem
import Foundation

#if API
  import BorealisAPI
  import BorealisConsole
#endif

/// `borealis console`.
struct ConsoleCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "console", abstract: "Open the web console of a service or a cluster.",
    discussion: """
      The command prints a link that logs in one browser tab, once and within ten minutes, and opens it if there is a \
      desktop. The console has the same rights as the `borealis` command.

      For the directory of `borealis serve`, the service itself serves the console on the port of its API. For a \
      cluster directory, this command serves it on 127.0.0.1 until you press Ctrl-C, and prints a new link whenever \
      one has been used. From another machine, forward the port with `ssh -L`.

      Examples:
        borealis console /srv/rds
        borealis console /srv/shop --port 7481 --no-browser
      """)
  @Argument(help: "The directory of a service or of a cluster.") var directory: String
  @Option(help: "The port of a cluster's console. Default: any free port.") var port: UInt16?
  @Flag(help: "Only print the link.") var noBrowser = false

  #if API
    func run() async throws {
      let path = URL(filePath: directory).standardizedFileURL.path
      if Files.exists(ClusterFile.path(in: path)) { return try await serveCluster(in: path) }
      guard port == nil else { throw ValidationError("--port applies only to a cluster directory") }
      let link = try await onThread(throwing: { try LoginLink(to: APIServer.endpoint(ofServiceIn: path), in: path) })
      print(link.url)
      open(link)
    }

    private func serveCluster(in path: String) async throws {
      guard !Files.exists(Files.parent(of: Files.parent(of: path)) + "/serve.lock") else {
        let service = ShellWord.quoted(Files.parent(of: Files.parent(of: path)))
        throw ControlError("a service manages this cluster and would undo changes; run `borealis console \(service)`")
      }
      let stop = StopSignal()
      let console = try await WebConsole(clusterIn: path, port: port ?? 0)
      @Sendable func newLink() async throws -> LoginLink {
        let link = try await console.newLink()
        LineWriter.output.add(link.url)
        return link
      }
      let first = try await newLink()
      LineWriter.errors.add("The console is running. Each link logs in one tab. Ctrl-C stops it.")
      open(first)
      let links = Task {
        var link = first
        while (try? await Task.sleep(for: .milliseconds(500))) != nil {
          // A link's file is deleted when the link is used.
          if !Files.exists(link.path), let next = try? await newLink() { link = next }
        }
        unlink(link.path)
      }
      await stop.wait()
      links.cancel()
      await links.value
      await console.stop()
      await LineWriter.output.finish()
    }

    private func open(_ link: LoginLink) {
      let environment = ProcessInfo.processInfo.environment
      guard !noBrowser, environment["DISPLAY"] ?? environment["WAYLAND_DISPLAY"] != nil else { return }
      // The browser gets a file that redirects to the link, because other users can see the browser's command line.
      var opener = Program.inheriting("/usr/bin/env", ["xdg-open", link.path])
      let nothing = FileHandle(forWritingAtPath: "/dev/null") ?? .standardError
      opener.files = (nil, nothing.fileDescriptor, nothing.fileDescriptor)
      opener.signalAtDeath = 0
      // If the browser cannot be started, the user can still open the printed link.
      withExtendedLifetime(nothing) { _ = try? ChildProcess(opener, failing: SystemError.self) }
    }
  #else
    func run() async throws {
      throw ControlError("this build of borealis does not include the console; build it with `--traits API`")
    }
  #endif
}
