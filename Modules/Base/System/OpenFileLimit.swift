/// How many files this process, and each one that it starts, may have open.
package enum OpenFileLimit {
  // The limit to request. 65,536 is enough for 30,000 clients. Darwin refuses more than 10,240, whatever the hard limit
  // is.
  #if canImport(Darwin)
    private static let wanted: rlim_t = 10_240
  #else
    private static let wanted: rlim_t = 65_536
  #endif

  #if canImport(Glibc)
    private static let files = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
  #else
    private static let files = RLIMIT_NOFILE
  #endif

  /// The current soft limit, or `wanted` if that is lower.
  package static var current: Int {
    var limit = rlimit()
    return getrlimit(files, &limit) == 0 ? Int(min(limit.rlim_cur, wanted)) : 1024
  }

  /// Raises the soft limit as far as `wanted` and the hard limit allow.
  ///
  /// The usual default of 1,024 is too low, because the router needs two descriptors for each client that it relays.
  package static func raise() {
    var limit = rlimit()
    guard getrlimit(files, &limit) == 0, limit.rlim_cur < min(limit.rlim_max, wanted) else { return }
    limit.rlim_cur = min(limit.rlim_max, wanted)
    // A failure leaves the limit unchanged, and the router reports when clients have to wait because of it.
    _ = setrlimit(files, &limit)
  }
}
