#if S3
  import BorealisBackup
  import BorealisBackupSink

  extension BackupDestination {
    /// A bucket of S3 or of a store like it, `s3://bucket/prefix`, reached as the usual variables and files of AWS say.
    ///
    /// - Throws: where the address is none, or there are no credentials.
    public static func s3(_ address: String) throws(BackupSinkError) -> BackupDestination {
      BackupDestination(address, sink: try S3BackupSink(address: address)) {
        $0.hasPrefix("s3://") ? try? .s3($0) : nil
      }
    }
  }
#endif
