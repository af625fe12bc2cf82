import BorealisCapacityScaler
import BorealisClusterModel
import BorealisVolumeHost

extension ClusterConfiguration {
  /// One message for each part that has no effect or was replaced, which names the part and says what to do.
  ///
  /// Warnings do not prevent a start, which reports them as events and on standard error. The start adds those that
  /// depend on an existing volume or on the settings of a directory.
  public var warnings: [String] {
    guard regions.isEmpty else { return regionalClusters.flatMap(\.cluster.warnings) }
    var found = recordedWarnings
    if link != Link() {
      found.append("`Link` has no effect unless this process runs several Regions; list them, or remove it")
    }
    // A deployment part can make the cluster a Region, which then has a commit gate when it starts.
    if recoveryPoint != nil, !isRegional, storage.volume.gate == nil, deploymentParts.isEmpty {
      found.append(Self.unusedRecoveryPoint)
    }
    var started = self
    if isRegional { started.listFirstInstanceAsWriter() }
    let readers = started.instances.count { $0.role == .reader }
    if let most = readerScaling?.scaler.bounds.upperBound, readers > most {
      found.append(
        "`ReaderScaling` has no effect on \(instancePrefix), because it allows \(most) readers and never removes the "
          + "\(readers) that are listed; list fewer `Readers`, or raise the maximum")
    }
    return found
  }
  static let unusedRecoveryPoint = "`RecoveryPoint` has no effect without a secondary Region; add one, or remove it"

  /// Sets a property on behalf of a part that replaces any earlier part of its type.
  package mutating func set<Value>(_ property: WritableKeyPath<Self, Value>, to value: Value, by part: some ClusterPart)
  {
    noteListed(part)
    self[keyPath: property] = value
  }
  /// Records a part that replaces any earlier part of its type, with a warning that includes `result` if it does so.
  package mutating func noteListed(_ part: some ClusterPart, named name: String? = nil, result: String? = nil) {
    let name = name ?? "\(type(of: part))"
    guard listedParts.contains(name) else { return listedParts.append(name) }
    let scope = isRegional ? " in Region '\(hostName ?? "")'" : ""
    let consequence = result.map { ", so \($0)" } ?? ""
    recordedWarnings.append(
      "`\(name)`\(scope) replaces all settings of an earlier one\(consequence); list it only once")
  }
}
