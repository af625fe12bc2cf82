#if Router
  import CBorealisSocketLookup
  import Foundation

  /// Duplicates a server's listening socket into this process, or returns nil if the server has exited.
  typealias DuplicateSocket = @Sendable (ListeningSocket) throws(RouterError) -> Int32?
  /// Terminates the connections that match an ss(8) filter.
  typealias TerminateConnections = @Sendable (String) throws(RouterError) -> Void

  /// A listening TCP socket of any process on this machine.
  struct ListeningSocket: Hashable {
    /// The socket's inode number, which changes whenever the server restarts.
    let inode: UInt64

    /// Returns all listening IPv4 sockets of this network namespace, from `/proc/net/tcp` (see proc(5)).
    static func all() throws(RouterError) -> [IPv4Address: ListeningSocket] {
      guard let lines = try? String(contentsOfFile: "/proc/net/tcp", encoding: .utf8) else {
        throw SocketLookup.cannot("could not read /proc/net/tcp")
      }
      return parse(lines)
    }
    static func parse(_ lines: String) -> [IPv4Address: ListeningSocket] {
      var all: [IPv4Address: ListeningSocket] = [:]
      for line in lines.split(separator: "\n") {
        // "0: 0100007F:1538 00000000:0000 0A … uid timeout inode": host and port are hexadecimal; state 0A is LISTEN.
        let words = line.split(separator: " ")
        guard words.count > 9, words[3] == "0A", let inode = UInt64(words[9]) else { continue }
        let address = words[1].split(separator: ":")
        guard address.count == 2, let host = UInt32(address[0], radix: 16), let port = UInt16(address[1], radix: 16)
        else { continue }
        all[IPv4Address(host: host, port: port)] = ListeningSocket(inode: inode)
      }
      return all
    }

    /// Duplicates the socket into this process, or returns nil if its server has exited.
    ///
    /// The caller must close the descriptor promptly, because it keeps the socket open even after the server exits.
    func open() throws(RouterError) -> Int32? {
      let files = FileManager.default
      let wanted = "socket:[\(inode)]"
      let processes = ((try? files.contentsOfDirectory(atPath: "/proc")) ?? []).compactMap { Int32($0) }
      for process in [getpid()] + processes.sorted() {
        let directory = "/proc/\(process)/fd"
        for name in (try? files.contentsOfDirectory(atPath: directory)) ?? [] {
          guard let number = Int32(name),
            (try? files.destinationOfSymbolicLink(atPath: "\(directory)/\(name)")) == wanted
          else { continue }
          let taken = borealis_take_descriptor(process, number)
          if taken >= 0 { return taken }
          if errno == ESRCH || errno == EBADF { continue }
          throw SocketLookup.cannot(
            "could not obtain the listening socket of process \(process) (\(SocketLookup.reason)), which "
              + "requires ptrace permission")
        }
      }
      return nil
    }
  }
#endif
