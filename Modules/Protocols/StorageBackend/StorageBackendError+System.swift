import BorealisSystem

extension StorageBackendError: SystemFailure {
  /// Converts a failure to create a file other than the four `StorageFile`s while a node's storage is being opened.
  package init(_ error: SystemError) {
    self.init(
      error.number == ENOSPC ? .noSpace : .cannotOpen, operation: "open", file: nil, detail: "\(error)",
      advice: systemAdvice(error.number))
  }
}
