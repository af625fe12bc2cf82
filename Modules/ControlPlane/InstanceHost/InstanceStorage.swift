import BorealisArchive
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisMetadataStore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

/// Opens the volume for the instances of this process; each blocking call runs on its own thread.
struct InstanceStorage: Sendable {
  /// The time without progress after which attaching a new reader fails, in milliseconds.
  private static let attachTimeout: UInt64 = 10_000
  let access: VolumeAccess
  let options: VolumeOptions

  /// Opens or creates the volume for writing, which fences any other writer.
  func openWriter(
    _ capacity: InstanceCapacity, _ mode: VolumeOpenMode, succeeding former: Volume?
  ) async throws(InstanceError) -> Volume {
    try await opening { () throws(VolumeError) in
      var options = options
      options.cacheBytes = InstanceResources.cacheBytes(of: capacity)
      // A shared cache keeps the free memory into which it has grown, unless the cluster pauses.
      if let former, capacity.acu > 0 {
        options.cacheBytes = max(options.cacheBytes, ByteCount(UInt64(former.sharedCacheBytes)))
      }
      options.cacheSurvives = true
      if case .openOrCreate = mode, try isNew() { return try Volume.create(on: access, options: options) }
      if case .create(let origin) = mode {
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

  /// Attaches a reader and waits until it has applied `lsn`, or fails if the writer stops first.
  ///
  /// It polls `isWanted` and fails as soon as that returns false, so that a failover need not wait for the timeout.
  func openReader(
    _ capacity: InstanceCapacity, following epoch: VolumeEpoch, upTo lsn: LSN, isWanted: @escaping @Sendable () -> Bool
  ) async throws(InstanceError) -> VolumeReaderHost {
    try await opening { () throws(VolumeError) in
      let reader = try VolumeReaderHost(
        on: access, following: epoch, cacheBytes: InstanceResources.cacheBytes(of: capacity),
        timeoutMilliseconds: Self.attachTimeout,
        isWanted: isWanted)
      var (applied, deadline) = (LSN.zero, SystemClock.now.advanced(byMilliseconds: Self.attachTimeout))
      while !reader.waitUntilApplied(lsn, timeoutMilliseconds: 20) {
        if reader.appliedVDL > applied {
          (applied, deadline) = (reader.appliedVDL, SystemClock.now.advanced(byMilliseconds: Self.attachTimeout))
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
