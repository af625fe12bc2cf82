import BorealisMetadataStore
import BorealisVolume

extension VolumeError {
  /// What a failure of the metadata's store means for an operation of the volume, with the advice that belongs to its
  /// cause.
  package init(_ error: MetadataStoreError, operation: StaticString) {
    let code: Code =
      switch error.code {
      case .conflict: .conflict
      case .notFound: .notFound
      case .corrupt: .damaged
      case .unavailable: .unavailable
      }
    self.init(
      code, operation: operation, detail: error.code == .corrupt ? error.detail : "\(error)",
      advice: error.advice ?? (code == .unavailable ? "check the volume's metadata store and try again" : nil))
  }
}
