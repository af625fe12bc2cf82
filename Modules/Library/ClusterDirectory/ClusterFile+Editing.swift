import Borealis
import Foundation

// Users may edit `cluster.json` while the cluster runs, so the cluster merges its own changes with theirs.
extension ClusterFile {
  /// The outcome of writing a cluster's changes to its file.
  package struct Written: Sendable {
    /// The contents of the file after the save, or the cluster's own settings if an invalid file was left in place.
    package let file: ClusterFile
    /// If the file was invalid and has been moved aside, its new path and the error.
    package let putAside: (path: String, reason: String)?
  }

  /// Writes what has changed since `before`, and keeps the user's edits of other settings.
  ///
  /// If the file is invalid and there are changes to write, it is first renamed to `cluster.json.edited`.
  package func save(in directory: String, since before: ClusterFile) throws(ControlError) -> Written {
    let found: ClusterFile?
    var aside: (path: String, reason: String)?
    do throws(ControlError) { found = try ClusterFile.load(from: directory) } catch {
      // The file may be invalid because the user is still editing it, so it is replaced only if the cluster has changes
      // to save.
      guard self != before else { return Written(file: self, putAside: nil) }
      let (path, kept) = (ClusterFile.path(in: directory), ClusterFile.path(in: directory) + ".edited")
      guard rename(path, kept) == 0 else { throw ControlError("cannot write \(path): \(error)") }
      aside = (kept, error.description)
      found = nil
    }
    let merged = found.map { applyingChanges(since: before, to: $0) } ?? self
    if merged != found { try merged.save(in: directory) }
    return Written(file: merged, putAside: aside)
  }

  /// Applies the differences between `before` and `self` to `found`, and returns the result.
  package func applyingChanges(since before: ClusterFile, to found: ClusterFile) -> ClusterFile {
    guard found != before else { return self }
    var merged = found
    let values = values
    for name in changedNames(from: before) where !["ports", "endpoints", "instances"].contains(name) {
      // This cannot fail, because the value comes from a file that has already been validated.
      try? merged.assign(name, json: values[name] ?? "null")
    }
    if let ports {
      var known = found.ports ?? [:]
      for (name, port) in ports where port != before.ports?[name] { known[name] = port }
      for name in (before.ports ?? [:]).keys where ports[name] == nil { known[name] = nil }
      merged.ports = known
    }
    merged.endpoints = Self.merge(endpoints, before.endpoints, found.endpoints, \.name) { new, _, _ in new }
    merged.instances = Self.merge(instances, before.instances, found.instances, \.identifier) { new, before, found in
      var instance = found
      if new.role != before.role { instance.role = new.role }
      if new.size != before.size { instance.size = new.size }
      if new.tier != before.tier { instance.tier = new.tier }
      if new.zone != before.zone { instance.zone = new.zone }
      return instance
    }
    merged.keepOneWriter(as: self)
    return merged
  }
  /// Returns the entries of `found` with the additions, removals and changes between `before` and `new`.
  private static func merge<T: Equatable>(
    _ new: [T], _ before: [T], _ found: [T], _ name: KeyPath<T, String>,
    _ change: (_ new: T, _ before: T, _ found: T) -> T
  ) -> [T] {
    func entry(like other: T, in list: [T]) -> T? { list.first { $0[keyPath: name] == other[keyPath: name] } }
    var merged: [T] = []
    for old in found {
      switch (entry(like: old, in: new), entry(like: old, in: before)) {
      case (let new?, let before?): merged.append(new == before ? old : change(new, before, old))
      case (let new?, nil): merged.append(new)
      // The entry was removed from the running cluster.
      case (nil, _?): break
      // The user has added the entry to the file, and it takes effect at the next start.
      case (nil, nil): merged.append(old)
      }
    }
    return merged + new.filter { entry(like: $0, in: before) == nil && entry(like: $0, in: found) == nil }
  }
  /// Ensures that the merged file has exactly one writer.
  ///
  /// For example, the merge leaves no writer if a failover has promoted an instance that the user has meanwhile removed
  /// from the file.
  private mutating func keepOneWriter(as running: ClusterFile) {
    guard instances.count(where: { $0.role == .writer }) != 1 else { return }
    guard !instances.isEmpty else { return instances = running.instances }
    let writer = running.instances.first { $0.role == .writer }?.identifier
    let place = instances.firstIndex { $0.identifier == writer } ?? 0
    for i in instances.indices { instances[i].role = i == place ? .writer : .reader }
  }
}
