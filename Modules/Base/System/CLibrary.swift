// Re-exports the platform's C library, so that other modules need no conditional imports.
#if canImport(Glibc)
  @_exported public import Glibc
#elseif canImport(Musl)
  @_exported public import Musl
#elseif canImport(Darwin)
  @_exported public import Darwin
#endif

/// Unblocks calls on a socket from any thread.
///
/// It exists for types in which a method hides the C function `shutdown`.
package func shutDownSocket(_ descriptor: Int32) { _ = shutdown(descriptor, Int32(SHUT_RDWR)) }
