import BorealisCore

extension ProtectionGroupID {
  /// The group of a `statusRequest` with which a writer tells a storage node that its clients are active.
  ///
  /// No real group has this ID, so releases that do not know the notice merely reject it.
  package static let activityNotice: ProtectionGroupID = ProtectionGroupID(0x7FFF_FFFE)
}
