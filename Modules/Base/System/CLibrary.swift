// Re-exports the platform's C library, so that other modules need no conditional imports.
#if canImport(Glibc)
  @_exported public import Glibc
#elseif canImport(Musl)
  @_exported public import Musl
#elseif canImport(Darwin)
  @_exported public import Darwin
#endif

/// Shuts down a socket in both directions, which wakes any thread that is blocked on it.
///
/// This wrapper exists for types whose own method `shutdown` hides the C function of that name.
package func shutDownSocket(_ descriptor: Int32) { _ = shutdown(descriptor, Int32(SHUT_RDWR)) }
