import BorealisMetadataStore
import BorealisVolume

extension VolumeError {
  /// Converts an error of the metadata store, and preserves its advice.
  package init(_ error: MetadataStoreError, operation: StaticString) {
    let code: Code =
      switch error.code {
      case .conflict: .conflict
      case .notFound: .notFound
      case .corrupt: .damaged
      case .unavailable: .unavailable
      case .unsupported: .invalidArgument
      }
    self.init(
      code, operation: operation, detail: error.code == .corrupt ? error.detail : "\(error)",
      advice: error.advice ?? (code == .unavailable ? "check the volume's metadata store and try again" : nil))
  }
}
