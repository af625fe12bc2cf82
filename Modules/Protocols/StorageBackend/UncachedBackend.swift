extension StorageBackend {
  /// The same storage, with a `read` that calls `readFromDevice`.
  package var uncached: any StorageBackend { UncachedBackend(base: self) }
}

private struct UncachedBackend: WrappingStorageBackend {
  let base: any StorageBackend

  func read(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) { try base.readFromDevice(file, at: offset, into: buffer) }
}
