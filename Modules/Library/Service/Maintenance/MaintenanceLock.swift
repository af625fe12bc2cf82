import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisParsing
import BorealisSystem
import Foundation

/// The key in etcd that lets only one machine of a cluster or a service go down at a time.
///
/// It is not enough for a machine to check the cluster's status before it goes down, because two machines that check at
/// the same moment both see a healthy cluster. An operator's *reservation* for maintenance holds the lock for a limited
/// time. The lock of an upgrade never expires, so an upgrade that fails on one machine does not continue on the next.
/// All calls block.
package struct MaintenanceLock {
  /// The value of the key, which is `{}` while the lock is free.
  package struct Holder: Codable, Equatable, CustomStringConvertible {
    package let machine: String
    /// The end of a reservation in nanoseconds since 1970, or nil for an upgrade.
    package let until: UInt64?

    package init(machine: String, until: UInt64?) { (self.machine, self.until) = (machine, until) }
    package var description: String {
      until.map { "machine \(machine) is reserved for maintenance until \(utc($0))" }
        ?? "machine \(machine) is being upgraded; if that was interrupted, run `borealis upgrade` there again"
    }
  }
  private let store: any ClusterStore
  private let key: String

  /// Returns nil if the directory does not belong to a host of a multi-host cluster.
  package init?(_ file: ClusterFile, in directory: String) throws(ControlError) {
    guard let store = try file.hostOptions(in: directory)?.failover?.store else { return nil }
    self.init(store, key: "/borealis/\(file.identifier)/maintenance")
  }
  package init(_ store: any ClusterStore, key: String) { (self.store, self.key) = (store, key) }

  /// Returns the machine that holds the lock, or nil if it is free.
  package func holder() throws(ControlError) -> Holder? { try update { $0 } }
  /// Takes the lock unless another machine holds it, and returns its holder afterwards.
  ///
  /// A reservation does not replace the same machine's unfinished upgrade.
  package func take(_ wanted: Holder) throws(ControlError) -> Holder? {
    try update { holder in
      guard let holder else { return wanted }
      return holder.machine == wanted.machine && holder.until != nil ? wanted : holder
    }
  }
  /// Frees the lock if this machine holds it, and returns the holder that remains.
  @discardableResult
  package func release(of machine: String) throws(ControlError) -> Holder? {
    try update { $0?.machine == machine ? nil : $0 }
  }

  /// Applies `change` with compare-and-swap, retries after a conflict, and returns the resulting holder.
  ///
  /// It succeeds without a write if the value is already as wanted, as after a swap whose response was lost.
  private func update(_ change: (Holder?) -> Holder?) throws(ControlError) -> Holder? {
    var problem = "other machines keep changing it"
    do throws(MetadataStoreError) {
      for _ in 0..<20 {
        let text = try store.value(of: key)
        // The value of a free lock, `{}`, does not decode, and so yields nil.
        var holder = text.flatMap { try? JSONDecoder().decode(Holder.self, from: Data($0.utf8)) }
        guard holder != nil || text == nil || text == "{}" else {
          problem = "its value is damaged; if no machine is in maintenance, delete the key \(key) in etcd"
          break
        }
        if let until = holder?.until, until < SystemClock.wallClock { holder = nil }
        let new = change(holder)
        if new == holder { return holder }
        let encoded = new.map { JSONText.encode($0) }
        if try store.replace(key, expecting: text, with: encoded ?? "{}") { return new }
      }
    } catch { throw ControlError("the maintenance lock is unavailable: \(error.detail)") }
    throw ControlError("the maintenance lock is unavailable, because \(problem)")
  }
}
