/// A failure of a file or of a program, as the system reported it.
package struct SystemError: SystemFailure, CustomStringConvertible {
  /// What failed.
  package enum Kind: Sendable { case file, program, timedOut }
  package let kind: Kind
  /// The path or the program.
  package let subject: String
  /// A human-readable description of the cause.
  package let detail: String
  /// The system's `errno`, or 0 if it gave none.
  package let number: Int32

  package init(_ kind: Kind, _ subject: String, _ detail: String, number: Int32 = 0) {
    (self.kind, self.subject, self.detail, self.number) = (kind, subject, detail, number)
  }
  package init(_ error: SystemError) { self = error }
  package var description: String { "\(subject): \(detail)" }
}

/// An error type that can be created from a `SystemError`.
///
/// Functions of this module can throw any such type, so that a caller with typed throws need not convert their errors.
package protocol SystemFailure: Error {
  init(_ error: SystemError)
}
