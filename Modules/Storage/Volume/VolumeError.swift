public import BorealisCore

/// An error from a volume operation, with its outcome and a hint.
public struct VolumeError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable {
    /// Another writer has opened the volume at a higher epoch.
    ///
    /// This writer is permanently fenced.
    case fenced
    /// The mini-transaction exceeds a fixed limit, such as the LSN allocation limit or `transactionBytesMax`.
    case tooLarge
    /// No segment served the request before the timeout, or the volume is full (`isFull`).
    case unavailable
    /// The read point is below the minimum read point (PGMRPL), so its page versions may have been removed.
    case readPointTooOld
    /// The volume is applying back-pressure, and nothing was applied.
    ///
    /// Retry after `VolumeEffects.hasSpace` is set.
    case wouldBlock
    /// The volume is not open yet, or has been closed.
    case closed
    /// The data is corrupt on every reachable copy.
    case damaged
    /// An argument is out of range, such as a page size, an offset, object 0, or a read point above the VDL.
    case invalidArgument
    /// The specified volume, protection group or page does not exist.
    case notFound
    /// Another change of the same kind is in progress.
    case conflict
  }
  /// Whether the failed operation may have taken effect.
  public enum Outcome: String, Hashable, Sendable {
    /// The operation had no effect and never will.
    case notApplied
    /// The operation may or may not turn out to have been applied.
    case unknown
  }
  /// The kind of failure.
  public let code: Code
  /// Whether the operation may have taken effect.
  public let outcome: Outcome
  /// The name of the operation that failed, such as `commit` or `read`.
  public let operation: StaticString
  /// The affected LSN, if any.
  public let lsn: LSN?
  /// The affected page, if any.
  public let page: PageID?
  /// The affected protection group, if any.
  public let group: ProtectionGroupID?
  /// Whether the cause is a lack of space that waiting does not resolve.
  public let isFull: Bool
  /// A description of the cause, which may be empty.
  ///
  /// Its wording may change between releases.
  public let detail: String
  /// Advice for this specific cause, or nil if the general `hint` for the code applies.
  public let advice: String?
  /// Whether recovery or creation timed out, rather than failing because nodes rejected it.
  package var isLate = false
  /// Why a declaration of lost nodes was refused, if this is such an error.
  package var rebuildRefusal: RebuildRefusal?

  /// Creates an error whose outcome is `.notApplied` unless another is given.
  public init(
    _ code: Code, operation: StaticString, outcome: Outcome = .notApplied, lsn: LSN? = nil, page: PageID? = nil,
    group: ProtectionGroupID? = nil, isFull: Bool = false, detail: String = "", advice: String? = nil
  ) {
    self.advice = advice
    self.code = code
    self.outcome = outcome
    self.operation = operation
    self.lsn = lsn
    self.page = page
    self.group = group
    self.isFull = isFull
    self.detail = detail
  }
  /// Whether the same call may succeed later on the same instance.
  ///
  /// This is true for `.unavailable`, `.wouldBlock` and `.conflict`. Check `outcome` before you repeat a write.
  public var isRetryable: Bool {
    switch code {
    case .unavailable, .wouldBlock, .conflict: true
    case .fenced, .tooLarge, .readPointTooOld, .closed, .damaged, .invalidArgument, .notFound: false
    }
  }
  /// The recommended action.
  public var hint: String {
    if let advice { return advice }
    return switch code {
    case .fenced: "another writer owns the volume; reopen the volume to become the writer again"
    case .tooLarge: "split the mini-transaction, or raise the limit"
    case .unavailable:
      "check that the storage nodes are reachable; a read requires one full segment, and a commit requires a "
        + "write quorum"
    case .readPointTooOld: "retry at a new read point"
    case .wouldBlock: "wait until the volume accepts writes, and try again"
    case .closed: "open the volume first"
    case .damaged: "check the storage devices of the protection group's nodes"
    case .invalidArgument: "correct the argument"
    case .notFound: "check the name"
    case .conflict: "wait for the change in progress to finish, and try again"
    }
  }
  /// A one-line message with the operation, the cause and the hint.
  public var description: String {
    var text = "volume \(operation) failed: \(code.rawValue)"
    if let page { text += ", page \(page)" }
    if let group { text += ", \(group)" }
    if let lsn { text += ", LSN \(lsn)" }
    if !detail.isEmpty { text += " (\(detail))" }
    if outcome == .unknown { text += "; whether it took effect is unknown" }
    return text + "; " + hint
  }
  /// Compares the code, outcome, operation, LSN, page and group.
  public static func == (lhs: VolumeError, rhs: VolumeError) -> Bool {
    lhs.code == rhs.code && lhs.outcome == rhs.outcome && lhs.lsn == rhs.lsn && lhs.page == rhs.page
      && lhs.group == rhs.group && lhs.operation.description == rhs.operation.description
  }
  /// Hashes the code, LSN and page.
  public func hash(into hasher: inout Hasher) {
    hasher.combine(code)
    hasher.combine(lsn)
    hasher.combine(page)
  }
}
