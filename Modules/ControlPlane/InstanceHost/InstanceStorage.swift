import BorealisArchive
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisMetadataStore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

/// Opens the volume for instances of this process, each time on a thread of its own.
struct InstanceStorage: Sendable {
  /// How long a new reader is waited for while it comes no nearer to the writer, in milliseconds.
  private static let patience: UInt64 = 10_000
  let access: VolumeAccess
  let options: VolumeOptions

  /// Becomes the volume's one writer.
  func openWriter(
    _ capacity: InstanceCapacity, _ taking: VolumeTaking, succeeding former: Volume?
  ) async throws(InstanceError) -> Volume {
    try await opening { () throws(VolumeError) in
      var options = options
      options.cacheBytes = InstanceResources.cacheBytes(of: capacity)
      options.cacheSurvives = true
      if case .openOrCreate = taking, try isNew() { return try Volume.create(on: access, options: options) }
      if case .create(let origin) = taking {
        let volume = try Volume.create(on: access, options: options)
        try volume.inherit(origin.encoded)
        return volume
      }
      return try Volume.open(on: access, options: options, succeeding: former)
    }
  }
  func inherit(_ origin: VolumeOrigin, on volume: Volume) async throws(InstanceError) {
    try await opening { () throws(VolumeError) in try volume.inherit(origin.encoded) }
  }
  private func isNew() throws(VolumeError) -> Bool {
    do { return try Volume.isMissing(on: access) } catch { throw VolumeError(error, operation: "open") }
  }

  /// Attaches a reader, and waits until it shows `lsn`; a writer that ends meanwhile is not waited for.
  ///
  /// It gives up when `isWanted` returns false, because a change of roles may be waiting for the reader to end.
  func openReader(
    _ capacity: InstanceCapacity, following epoch: VolumeEpoch, upTo lsn: LSN, isWanted: @escaping @Sendable () -> Bool
  ) async throws(InstanceError) -> VolumeReaderHost {
    try await opening { () throws(VolumeError) in
      let reader = try VolumeReaderHost(
        on: access, following: epoch, cacheBytes: InstanceResources.cacheBytes(of: capacity),
        timeoutMilliseconds: Self.patience,
        isWanted: isWanted)
      var (applied, deadline) = (LSN.zero, SystemClock.now.advanced(byMilliseconds: Self.patience))
      while !reader.waitUntilApplied(lsn, timeoutMilliseconds: 20) {
        if reader.appliedVDL > applied {
          (applied, deadline) = (reader.appliedVDL, SystemClock.now.advanced(byMilliseconds: Self.patience))
        }
        guard reader.hasWriterEnded || SystemClock.now >= deadline || !isWanted() else { continue }
        reader.close()
        throw VolumeError(.unavailable, operation: "attach", lsn: lsn, detail: "the stream did not reach this LSN")
      }
      return reader
    }
  }

  private func opening<T: Sendable>(
    _ body: @escaping @Sendable () throws(VolumeError) -> T
  ) async throws(InstanceError) -> T {
    let opened: Result<T, InstanceError> = await onThread {
      do throws(VolumeError) { return .success(try body()) } catch { return .failure(.volume(error)) }
    }
    return try opened.get()
  }
}
