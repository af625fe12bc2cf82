import BorealisCore
public import BorealisStorageBackend

/// The checks that every `StorageBackend` has to pass.
///
/// The number in a check's name refers to the contract, the list of requirements in that protocol's documentation.
///
///     @Test(arguments: StorageBackendConformance.checks)
///     func conforms(check: StorageBackendConformance.Check) throws {
///       #expect(try check.run { MyPlace() } == .passed)
///     }
///
/// A check opens, closes, crashes and fills the storage, so it takes a closure that creates a `StorageBackendPlace`
/// instead of an open backend.
public enum StorageBackendConformance {
  /// A fault that some checks need to inject into the storage under test.
  public enum Ability: String, Sendable, Hashable, CaseIterable {
    /// Simulates a power loss, which may discard unsynced data.
    case losePower
    /// Exhausts the free space and restores it.
    case fillUp
    /// Makes syncs fail.
    case failSyncs
  }
  /// The result of a check that did not fail.
  public enum Outcome: Sendable, Hashable {
    /// The backend meets the contract.
    case passed
    /// The check was skipped, because the storage under test lacks a required ability.
    case impossible(Ability)
  }
  /// One named check.
  public struct Check: Sendable, CustomStringConvertible {
    /// The name, beginning with the number in the contract.
    public let name: String
    /// The abilities that this check requires.
    public let needs: [Ability]
    let body: @Sendable (StorageTrial) throws -> Void

    /// Runs the check on new storage, which is destroyed afterwards.
    ///
    /// - Throws: a description of the violation.
    public func run(_ makePlace: () throws -> any StorageBackendPlace) throws(ConformanceFailure) -> Outcome {
      let place: any StorageBackendPlace
      do { place = try makePlace() } catch {
        throw ConformanceFailure(check: name, reason: "the storage under test could not be created: \(error)")
      }
      defer { place.destroy() }
      for ability in needs where !place.abilities.contains(ability) { return .impossible(ability) }
      do { try body(StorageTrial(place: place)) } catch {
        throw ConformanceFailure(check: name, reason: "\(error)")
      }
      return .passed
    }
    /// The name.
    public var description: String { name }
  }

  /// All checks.
  public static let checks: [Check] = contents + durability + space + lifetime + queue + scrub
}

/// The storage that a backend uses during conformance checks, such as a directory, a disk or an in-memory object.
///
/// A check has at most one backend open on it, except to verify that a second `open` fails. `losePower`, `setFull` and
/// `setSyncsFail` are called only if `abilities` lists them.
public protocol StorageBackendPlace: AnyObject, Sendable {
  /// The faults that this storage can inject.
  var abilities: [StorageBackendConformance.Ability] { get }
  /// The unit to which the backend rounds file sizes up, in bytes: 1 (the default), 2, 4, 8 or 16.
  var sizeUnit: UInt64 { get }
  /// Opens a backend on the storage, which is initially empty.
  func open() throws(StorageBackendError) -> any StorageBackend
  /// Simulates a power loss and opens a new backend.
  ///
  /// `seed` determines which unsynced changes are lost.
  func losePower(seed: UInt64) throws -> any StorageBackend
  /// Exhausts or restores the free space.
  func setFull(_ isFull: Bool) throws
  /// Makes the open backend's syncs of the file fail, or succeed again.
  func setSyncsFail(_ fail: Bool, of file: StorageFile) throws
  /// Closes and removes everything.
  func destroy()
}

extension StorageBackendPlace {
  /// By default, file sizes are not rounded.
  public var sizeUnit: UInt64 { 1 }
  /// Throws, because the default implementation does not support this fault.
  public func losePower(seed: UInt64) throws -> any StorageBackend { throw StorageTrial.Violation("no losePower") }
  /// Throws, because the default implementation does not support this fault.
  public func setFull(_ isFull: Bool) throws { throw StorageTrial.Violation("no setFull") }
  /// Throws, because the default implementation does not support this fault.
  public func setSyncsFail(_ fail: Bool, of file: StorageFile) throws {
    throw StorageTrial.Violation("no setSyncsFail")
  }
}

/// The storage under test, with the assertions that the checks share.
struct StorageTrial: Sendable {
  struct Violation: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
  }
  let place: any StorageBackendPlace

  /// Returns the size that the backend reports for a file of `count` bytes.
  func size(_ count: some BinaryInteger) -> UInt64 {
    let unit = min(max(place.sizeUnit, 1), 16)
    return (UInt64(count) + unit - 1) / unit * unit
  }
  func expect(_ condition: Bool, _ message: @autoclosure () -> String) throws {
    if !condition { throw Violation(message()) }
  }
  /// Expects `bytes` at `offset`.
  func expect(
    _ backend: any StorageBackend, _ file: StorageFile, at offset: UInt64, is bytes: [UInt8], _ what: String
  ) throws {
    let found = try backend.bytes(file, at: offset, count: bytes.count)
    if bytesAreEqual(found, bytes) { return }
    let index = bytes.indices.first { found[$0] != bytes[$0] } ?? 0
    throw Violation(
      "\(what): \(file) at \(offset + UInt64(index)) is \(found[index]), not \(bytes[index])")
  }
  /// Expects `count` zeros at `offset`.
  func expectZeros(
    _ backend: any StorageBackend, _ file: StorageFile, at offset: UInt64, count: Int, _ what: String
  ) throws {
    try expect(backend, file, at: offset, is: [UInt8](repeating: 0, count: count), what)
  }
  /// Expects the call to throw `code`.
  func expect(
    _ code: StorageBackendError.Code, from what: String, _ body: () throws(StorageBackendError) -> Void
  ) throws {
    do throws(StorageBackendError) { try body() } catch {
      if error.code == code { return }
      throw Violation("\(what) threw \(error.code), not \(code): \(error)")
    }
    throw Violation("\(what) did not throw \(code)")
  }
}

extension StorageBackend {
  func put(_ file: StorageFile, at offset: UInt64, _ bytes: [UInt8]) throws(StorageBackendError) {
    try perform(.write(file, at: offset, bytes))
  }
  /// Reads into an array that is prefilled with a nonzero pattern, which exposes bytes that the backend did not set.
  func bytes(_ file: StorageFile, at offset: UInt64, count: Int) throws(StorageBackendError) -> [UInt8] {
    var result = [UInt8](repeating: 0xA5, count: count)
    let failure: StorageBackendError? = result.withUnsafeMutableBytes { raw in
      do throws(StorageBackendError) { try read(file, at: offset, into: raw) } catch { return error }
      return nil
    }
    if let failure { throw failure }
    return result
  }
}

extension DeterministicGenerator {
  /// Returns `count` random nonzero bytes.
  mutating func bytes(_ count: Int) -> [UInt8] {
    var words = [UInt64](repeating: 0, count: (count + 7) / 8)
    for index in words.indices { words[index] = next() | 0x0101_0101_0101_0101 }
    return words.withUnsafeBytes { Array($0[..<count]) }
  }
}
