/// Makes a mount show files under another owner than the one that the volume stores.
///
/// The database server must own its files, but its user ID can differ between the machines that use a volume, its
/// clones or its backups. The mount therefore shows every file that is not root's as belonging to `shown`, and stores
/// the files that `shown` creates as belonging to `stored`.
package struct OwnerMapping: Hashable, Sendable {
  /// A user ID and a group ID.
  package struct Owner: Hashable, Sendable {
    package var user: UInt32
    package var group: UInt32
    package init(user: UInt32, group: UInt32) { (self.user, self.group) = (user, group) }
  }
  package let shown: Owner
  package let stored: Owner

  package init(shown: Owner, stored: Owner) { (self.shown, self.stored) = (shown, stored) }

  /// Returns the owner that processes see for a file whose stored owner is `owner`.
  package func showing(_ owner: Owner) -> Owner { owner.user == 0 ? owner : shown }
  /// Returns the user ID to store when a process makes `user` the owner of a file.
  package func storing(user: UInt32) -> UInt32 { user == shown.user ? stored.user : user }
  /// Returns the group ID to store when a process makes `group` the group of a file.
  package func storing(group: UInt32) -> UInt32 { group == shown.group ? stored.group : group }
}

/// A mounter that applies `MountOptions.ownerMapping`.
package protocol OwnerMappingMounter: FileSystemMounter {}
