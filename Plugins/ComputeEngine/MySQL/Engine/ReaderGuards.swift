#if MySQL
  import BorealisSystem

  /// The switch with which tests turn off everything that keeps a reader from differing from its writer.
  enum ReaderGuards {
    /// Whether the guards are on, which they are unless the environment has `BOREALIS_MYSQL_READER_GUARDS=off`.
    static let areOn: Bool = getenv("BOREALIS_MYSQL_READER_GUARDS").map { String(cString: $0) } != "off"
    /// The line that each reader's server logs at its start if the guards are off.
    static let warning: String =
      "[Warning] [Borealis] BOREALIS_MYSQL_READER_GUARDS=off is set, so this reader can return other rows than the "
      + "writer. The variable is only for tests; remove it and restart Borealis."
  }
#endif
