import BorealisSystem

extension StorageBackendError: SystemFailure {
  /// Converts a system error that occurs while a node's storage is being opened.
  ///
  /// The result has no `file`, so this is for errors that do not concern the node's log, page file or journals.
  package init(_ error: SystemError) {
    self.init(
      error.number == ENOSPC ? .noSpace : .cannotOpen, operation: "open", file: nil, detail: "\(error)",
      advice: systemAdvice(error.number))
  }
}
