/// The operating system user that runs the database servers, if it differs from the user of this process.
package struct ServiceUser: Hashable, Sendable {
  /// The name.
  package let name: String
  /// The user ID.
  package let user: uid_t
  /// The ID of the primary group.
  package let group: gid_t

  package init(name: String, user: uid_t, group: gid_t) { (self.name, self.user, self.group) = (name, user, group) }

  /// The user of that name, or nil if there is none.
  package static func named(_ name: String) -> ServiceUser? {
    var record = passwd()
    var result: UnsafeMutablePointer<passwd>?
    var buffer = [CChar](repeating: 0, count: 16 << 10)
    guard getpwnam_r(name, &record, &buffer, buffer.count, &result) == 0, result != nil else { return nil }
    return ServiceUser(name: name, user: record.pw_uid, group: record.pw_gid)
  }
  /// The name of the user of this process.
  package static var ownName: String {
    var record = passwd()
    var result: UnsafeMutablePointer<passwd>?
    var buffer = [CChar](repeating: 0, count: 16 << 10)
    guard getpwuid_r(geteuid(), &record, &buffer, buffer.count, &result) == 0, result != nil, let name = record.pw_name
    else { return "\(geteuid())" }
    return String(cString: name)
  }
}
