#if Router
  import BorealisSystem
  import NIOCore
  import Synchronization

  /// Decides whether the process has enough free file descriptors for more clients.
  ///
  /// Some descriptors are reserved for the cluster. Otherwise, the clients that wait for a failover could use all of
  /// them, and the failover could not start a server.
  enum OpenFiles {
    /// The number of descriptors reserved for the cluster; at most an eighth of the process's limit is reserved.
    private static let reserve = 200
    /// The number of accepted clients that wait for an instance, and will each need a descriptor to connect to it.
    static let waiting = Atomic<Int>(0)

    /// Whether a descriptor is available for a connection to an instance.
    static var sufficeToConnect: Bool { areLeft(1) }
    /// Whether one more client can be accepted, and then connected to an instance along with all waiting clients.
    static var sufficeToAccept: Bool { areLeft(2 + waiting.load(ordering: .relaxed)) }
    /// The error that is reported when only reserved descriptors remain.
    static var none: IOError {
      IOError(errnoCode: EMFILE, reason: "the remaining file descriptors are reserved for the cluster")
    }

    private static func areLeft(_ count: Int) -> Bool {
      let limit = sysconf(Int32(_SC_OPEN_MAX))
      // `open` returns the lowest free descriptor number, so all lower numbers are in use. That number serves as an
      // estimate of the descriptors in use, and must stay below the limit minus the reserve.
      let next = open("/dev/null", O_RDONLY | O_CLOEXEC)
      guard next >= 0 else { return errno != EMFILE && errno != ENFILE }
      close(next)
      return limit <= 0 || Int(next) + count <= limit - min(reserve, limit / 8)
    }
  }
#endif
