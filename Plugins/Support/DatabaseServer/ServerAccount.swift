import BorealisFileSystem
import BorealisSystem

/// The operating-system identity of one cluster's servers, when this process runs as root.
///
/// A database superuser can do whatever the server's user can. Each cluster directory therefore gets its own user ID
/// and group ID, which cannot access the files, sockets, shared memory and processes of other clusters' servers. These
/// IDs work without a user account, so a temporary cluster leaves nothing in `/etc/passwd`.
package struct ServerAccount: Sendable {
  /// The IDs that clusters can get.
  ///
  /// They are above the ranges of `useradd`, systemd and SSSD. They are below 2^31, because some programs mishandle
  /// higher IDs.
  package static let range: Range<UInt32> = 2_001_000_000..<2_147_000_000
  /// The directory that has, for each ID in use since the machine started, a link to its cluster's directory.
  package static let reservations = "/run/borealis-users"

  /// The user that runs the servers.
  package let user: ServiceUser
  /// The account that owns the files on the volume, and that runs `initdb`.
  ///
  /// `initdb` cannot run under the cluster's own user ID, because it fails for an ID without a user account.
  package let named: ServiceUser
  /// Why the cluster did not get an ID of its own although it should have.
  package var warning: String?

  /// Whether no other cluster has this user.
  package var isPrivate: Bool { user.user != named.user }
  /// The user that runs `initdb`.
  ///
  /// It combines the user ID of `named` with the cluster's own group ID, which other processes of the account `named`
  /// do not have. Those processes cannot attach a debugger to `initdb`, because that requires the same group ID, and
  /// they cannot enter the directory that `restrict` has limited to the group.
  package var initializer: ServiceUser { ServiceUser(name: named.name, user: named.user, group: user.group) }

  /// Chooses the identity for a cluster's directory, and returns nil unless this process runs as root.
  package static func choose(
    for directory: String, _ options: any ServerOptions, _ mounter: any FileSystemMounter
  ) throws(ServerError) -> ServerAccount? {
    let written = SystemFiles.text(of: directory + "/service-user")?.split(whereSeparator: \.isWhitespace).first
    let chosen = options.hasServiceUser ? options.serviceUser : written.map(String.init)
    guard let named = try ServiceUser.needed(chosen ?? options.serviceUser) else { return nil }
    var shared = ServerAccount(user: named, named: named)
    guard chosen == nil else { return shared }
    if !SystemFiles.exists(directory) { try SystemFiles.makeDirectory(directory, mode: 0o711) }
    let id = reserve(for: resolved(directory))
    let user = ServiceUser(name: "\(id)", user: id, group: id)
    let note = directory + "/user-id"
    let obstacle: String
    if !(mounter is any OwnerMappingMounter) {
      obstacle = "the mounter cannot change the owner that it shows"
    } else if !isMapped(id) {
      obstacle = "this container does not have the user ID \(id)"
    } else if let closed = SystemFiles.firstInaccessibleParent(note, for: user) {
      obstacle = "other users cannot enter \(closed) (run 'chmod o+x \(closed)' and restart the cluster)"
    } else {
      // A failed write, as on a full disk, is ignored, because only operators read this file.
      if SystemFiles.text(of: note) != "\(id)\n" { try? SystemFiles.write("\(id)\n", to: note, mode: 0o644) }
      return ServerAccount(user: user, named: named)
    }
    shared.warning =
      "the servers run as the user \(named.name), so this cluster is not isolated from other database servers on "
      + "this machine, because \(obstacle)"
    return shared
  }

  /// Returns the user ID for a cluster directory: a hash of its path, or the next ID that no other directory has
  /// reserved.
  ///
  /// A copy of a directory thus gets another ID, and a cluster that is restored to the same path gets the same ID.
  package static func reserve(for path: String, in reservations: String = reservations) -> UInt32 {
    let hash = FNV.hash64(path)
    var id = range.lowerBound + UInt32(hash % UInt64(range.count))
    // If the reservation cannot be written, the ID is used without one. Two clusters then share an ID only if their
    // paths hash to the same one of the 146 million IDs.
    mkdir(reservations, 0o700)
    while symlink(path, "\(reservations)/\(id)") != 0, errno == EEXIST,
      SystemFiles.target(of: "\(reservations)/\(id)") != path
    {
      id = id + 1 < range.upperBound ? id + 1 : range.lowerBound
    }
    return id
  }
  private static func resolved(_ path: String) -> String {
    guard let real = realpath(path, nil) else { return path }
    defer { free(real) }
    return String(cString: real)
  }
  /// Returns whether the user namespace of this process has the ID, as a user and as a group.
  private static func isMapped(_ id: UInt32) -> Bool {
    ["uid_map", "gid_map"].allSatisfy { name in
      // user_namespaces(7): each line has the first ID inside, the first ID outside, and a count.
      SystemFiles.text(of: "/proc/self/" + name)?.split(separator: "\n").contains { line in
        let numbers = line.split(separator: " ").compactMap { UInt64($0) }
        return numbers.count == 3 && (numbers[0]..<numbers[0] + numbers[2]).contains(UInt64(id))
      } ?? true
    }
  }

  /// Returns the mapping with which a mount shows the database as belonging to `owner`.
  package func mapping(to owner: ServiceUser) -> OwnerMapping {
    OwnerMapping(
      shown: .init(user: owner.user, group: owner.group), stored: .init(user: named.user, group: named.group))
  }
  /// Restricts access to a directory to this process's user and the servers' group.
  package func restrict(_ path: String) throws(ServerError) {
    try SystemFiles.makeOwnDirectory(path)
    guard lchown(path, geteuid(), user.group) == 0, chmod(path, 0o710) == 0 else {
      throw ServerError(.file, path, "could not set permissions: \(SystemFiles.reason())")
    }
  }
}
