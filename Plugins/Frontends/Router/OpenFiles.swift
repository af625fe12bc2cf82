#if Router
  import BorealisSystem
  import NIOCore
  import Synchronization

  /// How many files this process may still open for clients.
  ///
  /// Some are left to the cluster: a failover that finds none can start no server, and those who wait for it would
  /// keep it from happening.
  enum OpenFiles {
    /// Left to the cluster; an eighth of the limit, where that is less.
    private static let reserve = 200
    /// Clients who wait for an instance: each takes a second file when there is one.
    static let waiting = Atomic<Int>(0)

    /// Whether a client can be led to an instance.
    static var sufficeToConnect: Bool { areLeft(1) }
    /// Whether one client more can be accepted, and led on with those who wait.
    static var sufficeToAccept: Bool { areLeft(2 + waiting.load(ordering: .relaxed)) }
    /// What the system would say without a reserve.
    static var none: IOError {
      IOError(errnoCode: EMFILE, reason: "the remaining file descriptors are reserved for the cluster")
    }

    private static func areLeft(_ count: Int) -> Bool {
      let limit = sysconf(Int32(_SC_OPEN_MAX))
      // The system gives the lowest number that is free: clients take none above the reserve's first.
      let next = open("/dev/null", O_RDONLY | O_CLOEXEC)
      guard next >= 0 else { return errno != EMFILE && errno != ENFILE }
      close(next)
      return limit <= 0 || Int(next) + count <= limit - min(reserve, limit / 8)
    }
  }
#endif
