import BorealisComputeEngine
import BorealisCore
import BorealisDiskSpace
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

/// Computes the free space that the local caches of this process must leave to others on their disk.
///
/// That is what the storage nodes of all processes have claimed, and what exceeds this process's share of a size that
/// several processes have in common.
final class LocalCacheSpace: Sendable {
  /// A writer or a reader with a cache, which this type must not keep alive.
  private struct Member: Sendable {
    weak var volume: Volume?
    weak var reader: VolumeReaderHost?
    let number: UInt64
    let device: UInt64?

    var isRunning: Bool { volume.map { !$0.hasEnded && !$0.isFenced } ?? (reader?.hasEnded == false) }
    var diskBytes: UInt64 { (volume?.cacheUse ?? reader?.cacheUse)?.local.diskBytes ?? 0 }
  }
  /// The space that is always left, because the reserves of the nodes and the servers have parts of a fixed size.
  static let marginBytes: UInt64 = 512 << 20
  private static let members: Guarded<[Member]> = Guarded([])

  private let directory: String
  private let device: UInt64?
  private let size: UInt64?
  private let nodes: SpaceClaims
  private let budget: (claims: SpaceClaims, own: SpaceClaims.Claim)?
  /// The sum of the nodes' claims, and the time at which it is read again.
  private let reserved: Guarded<(bytes: UInt64, until: Instant)> = Guarded((0, .zero))

  /// Describes the space in an existing directory; blocks.
  init(in directory: String, _ options: LocalCacheOptions) {
    (self.directory, device, size) = (directory, Files.device(of: directory), options.size?.value)
    nodes = SpaceClaims(ofDiskWith: directory)
    budget = options.budgetFile.map { SpaceClaims(file: $0) }.map { ($0, SpaceClaims.Claim(in: $0)) }
  }

  /// Gives a writer or a reader its cache, unless it has one; blocks.
  func addCache(to storage: EngineStorage) throws(SystemError) {
    var member: Member = Member(number: UInt64.random(in: 0...UInt64.max), device: device)
    switch storage {
    case .writer(let volume): member.volume = volume
    case .reader(let reader, _): member.reader = reader
    }
    guard !running().contains(where: { $0.volume === member.volume && $0.reader === member.reader }) else { return }
    var settings: LocalCacheSettings = LocalCacheSettings(directory: directory, bytes: size)
    // The amounts of all caches on a disk are added up, so only the first one reports them.
    settings.promisedBytes = { [self, number = member.number] in running().first?.number == number ? promised() : 0 }
    Self.members.withLock { [member] in $0.append(member) }
    do throws(SystemError) {
      try member.volume?.useLocalCache(settings)
      try member.reader?.useLocalCache(settings)
    } catch {
      Self.members.withLock { [number = member.number] in $0.removeAll { $0.number == number } }
      throw error
    }
  }
  /// Returns the caches on this disk, oldest first, and forgets those that have ended.
  private func running() -> [Member] {
    let all: [Member] = Self.members.withLock { $0 }
    let ended: [UInt64] = all.filter { !$0.isRunning }.map(\.number)
    Self.members.withLock { $0.removeAll { ended.contains($0.number) } }
    return all.filter { $0.device == device && !ended.contains($0.number) }
  }
  /// Tells the processes with the same budget how much of it this one uses; blocks.
  func announceUse() { budget?.own.set(running().reduce(0) { $0 + $1.diskBytes }) }

  private func promised() -> UInt64 {
    let now: Instant = SystemClock.now
    let least: UInt64 = reserved.withLock { reserved in
      if now >= reserved.until { reserved = (nodes.amounts.reduce(0, +), now.advanced(byMilliseconds: 1000)) }
      return reserved.bytes + Self.marginBytes
    }
    announceUse()
    var disk: statvfs = statvfs()
    guard let budget, let size, statvfs(directory, &disk) == 0 else { return least }
    var others: [UInt64] = budget.claims.amounts
    if let own = others.firstIndex(of: budget.own.bytes) { others.remove(at: own) }
    let share: UInt64 = Self.share(of: size, beside: others)
    guard share < size else { return least }
    // The caches may fill the disk up to a fifth, so everything between their share and that mark is promised.
    let (unit, free): (UInt64, UInt64) = (UInt64(disk.f_frsize), UInt64(disk.f_bavail))
    let total: UInt64 = (UInt64(disk.f_blocks) - UInt64(min(disk.f_blocks, disk.f_bfree)) + free) * unit
    let space: UInt64 = budget.own.bytes + free * unit
    return max(least, space - min(space, total / 5 + share))
  }
  /// Returns what the other users leave of `size`, but at least as much as the largest ones may keep.
  static func share(of size: UInt64, beside others: [UInt64]) -> UInt64 {
    var (left, users): (UInt64, UInt64) = (size, UInt64(others.count + 1))
    for used in others.sorted() where used < left / users { (left, users) = (left - used, users - 1) }
    return left / users
  }
}
