import CBorealisSystem

/// A number other than 0 that identifies the calling thread while it runs.
package var currentThreadID: UInt {
  #if canImport(Darwin)
    UInt(bitPattern: pthread_self())
  #else
    UInt(pthread_self())
  #endif
}
