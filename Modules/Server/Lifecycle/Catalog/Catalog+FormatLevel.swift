import Borealis
import BorealisClusterDirectory

// Until `borealis upgrade finish`, a service stores nothing that the previous release could not read.
extension Catalog {
  /// The version of a catalog whose format level is above 4, which release 0.6.0 refuses to open.
  static let highestFormat: Int = 2

  /// The level of new clusters, which also decides what the catalog may contain.
  var activeFormatLevel: Int { max(formatLevel ?? FormatLevel.previous, FormatLevel.previous) }

  /// Gives the service the highest level of this release, which cannot be undone.
  mutating func raiseFormatLevel() {
    (format, formatLevel) = (Self.highestFormat, max(activeFormatLevel, FormatLevel.supported))
  }

  /// Throws if the catalog contains something that needs a higher level, which is checked before every change.
  func checkFormatLevel(of settings: [ClusterSetting]) throws(LifecycleError) {
    for setting in settings where setting.formatLevel > activeFormatLevel {
      guard clusters.contains(where: { $0.taggedSettings?[setting.name] != nil }) else { continue }
      let tag: String = "The tag \(TaggedSettings.prefix)\(setting.name)"
      throw LifecycleError(.invalidValue, .cluster, FormatLevel.refusal(of: tag, needing: setting.formatLevel) + ".")
    }
  }
}
