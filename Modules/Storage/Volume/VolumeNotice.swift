/// A warning for operators from a writer or a reader.
package enum VolumeNotice: Hashable, Sendable {
  /// A cached page did not match its checksum, and was dropped.
  case cacheDamaged
  /// The writer has logged an image of a cached page that a storage node could not produce.
  case pageRewritten

  package var message: String {
    switch self {
    case .cacheDamaged:
      "a cached page was damaged in memory, and was dropped before it was used; no data is affected; test the memory "
        + "of this machine"
    case .pageRewritten:
      "a storage node could neither rebuild a page nor get it from its peers, so the writer has written the page again "
        + "from its cache; run `borealis scrub` and `borealis backups verify` to find other such pages"
    }
  }
}
