import BorealisSystem

extension StorageBackendError: SystemFailure {
  /// A file beside a node's own could not be made while its place was opened.
  package init(_ error: SystemError) {
    self.init(
      error.number == ENOSPC ? .noSpace : .cannotOpen, operation: "open", file: nil, detail: "\(error)",
      advice: systemAdvice(error.number))
  }
}
