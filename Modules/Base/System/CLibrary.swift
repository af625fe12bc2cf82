// Whoever imports this module has the C library of the platform, under whatever name it has there.
#if canImport(Glibc)
  @_exported public import Glibc
#elseif canImport(Musl)
  @_exported public import Musl
#elseif canImport(Darwin)
  @_exported public import Darwin
#endif

/// Makes calls that are blocked on a socket return, from any thread; for types that have a `shutdown` of their own.
package func shutDownSocket(_ descriptor: Int32) { _ = shutdown(descriptor, Int32(SHUT_RDWR)) }
