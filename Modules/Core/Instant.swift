// Machines are told the time, and see nothing else of the system: neither its clocks nor its C library.
@_exported public import struct BorealisSystem.Instant
