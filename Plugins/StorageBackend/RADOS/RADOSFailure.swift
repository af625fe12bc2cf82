#if RADOS
  import BorealisCore
  import BorealisMetadataStore
  import BorealisStorageBackend
  import BorealisSystem

  /// An error from librados, with its conversions to storage backend and metadata store errors.
  struct RADOSFailure: Error, Sendable {
    /// The errno value.
    let number: Int32
    /// The object, pool or command that the failed request concerned, as it is named in messages.
    let subject: String

    /// The error that Ceph returns to a client that was blocklisted because another process took over the volume.
    static let blocklisted = ESHUTDOWN

    var isFull: Bool { number == ENOSPC || number == EDQUOT }
    private var isForbidden: Bool { number == EPERM || number == EACCES }

    private var explanation: (detail: String, advice: String) {
      switch number {
      case Self.blocklisted:
        (
          "\(subject): another process has taken over the volume",
          "this process is fenced and can no longer write; stop it"
        )
      case ENOSPC:
        ("\(subject): the pool is full", "free up space in Ceph (see `ceph df`); the node then recovers automatically")
      case EDQUOT: ("\(subject): the pool's quota is exhausted", "raise the quota with `ceph osd pool set-quota`")
      case ETIMEDOUT: ("\(subject): the Ceph request timed out", "check `ceph status` and try again")
      case EPERM, EACCES:
        (
          "\(subject): Ceph denied permission",
          "check the user's key, and grant the user the capabilities mon 'profile rbd' and osd 'allow rwx "
            + "pool=POOL'"
        )
      default: ("\(subject): \(String(cString: strerror(number)))", "check `ceph health detail`")
      }
    }

    /// The error of a call of a storage backend.
    func of(_ operation: String, _ file: StorageFile? = nil) -> StorageBackendError {
      let code: StorageBackendError.Code =
        isFull ? .noSpace : operation == "open" && isForbidden ? .cannotOpen : .inputOutput
      return StorageBackendError(
        code, operation: operation, file: file, detail: explanation.detail, advice: explanation.advice)
    }

    /// The error of a call of a metadata store.
    var ofMetadata: MetadataStoreError {
      MetadataStoreError(.unavailable, explanation.detail, advice: explanation.advice)
    }
  }

  extension StorageBackendError {
    /// Returns a `.cannotOpen` error with advice for the operator.
    static func refusal(_ detail: String, _ advice: String) -> StorageBackendError {
      StorageBackendError(.cannotOpen, operation: "open", file: nil, detail: detail, advice: advice)
    }
    /// Returns a `.cannotOpen` error for stored metadata, such as the volume's layout, that cannot be decoded.
    static func unreadable(_ error: MetadataStoreError) -> StorageBackendError {
      refusal(error.detail, "use the version of Borealis that wrote it, or restore the volume from its backup")
    }
  }

  /// Runs `body`, and reports its failure as an error of the operation `open`.
  func opening<T>(_ body: () throws(RADOSFailure) -> T) throws(StorageBackendError) -> T {
    do { return try body() } catch { throw error.of("open") }
  }
#endif
