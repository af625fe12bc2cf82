#if S3
  import BorealisBackup
  import BorealisBackupSink

  extension BackupDestination {
    /// Creates a destination in Amazon S3 or a compatible store, from an address of the form `s3://bucket/prefix`.
    ///
    /// The settings come from the standard AWS environment variables and configuration files.
    ///
    /// - Throws: `.invalid` for a malformed address or setting, or `.denied` if no credentials are found.
    public static func s3(_ address: String) throws(BackupSinkError) -> BackupDestination {
      BackupDestination(address, sink: try S3BackupSink(address: address)) {
        $0.hasPrefix("s3://") ? try? .s3($0) : nil
      }
    }
  }
#endif
