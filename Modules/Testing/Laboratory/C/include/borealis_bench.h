#ifndef BOREALIS_BENCH_H
#define BOREALIS_BENCH_H
#include <stdint.h>

/// Measures the lowest latency that a durable append to four of six copies can have on this machine.
///
/// Six threads each write 4 KiB to a preallocated file in `directory` and call fdatasync. A commit is complete when
/// four have finished. `nanoseconds` receives the latency of each of the `commits` commits. The files are kept for the
/// next call. Returns 0, or -1 with errno set.
int borealis_quorum_limit(const char *directory, int commits, uint64_t *nanoseconds);

/// Runs a minimal server as the baseline for a storage node process, and prints its loopback address.
///
/// For a write request, it writes `copies` times 4 KiB to the file at `path`, calls fdatasync once, and replies. For a
/// read request, it replies with 8 KiB without disk I/O. It returns only on failure, with -1 and errno set.
int borealis_network_serve(const char *path, int copies);

/// Measures `requests` sequential requests of 300 bytes to the `count` `borealis_network_serve` servers at `ports`.
///
/// Each request goes to all servers, and is complete when `needed` have replied. The requests are reads if `reads` is
/// nonzero, and writes otherwise. `nanoseconds` receives the latency of each. Returns 0, or -1 with errno set.
int borealis_network_limit(const uint16_t *ports, int count, int needed, int reads, int requests, uint64_t *nanoseconds);

/// Relays TCP connections to the loopback `port` with a delay in each direction, and prints its own loopback address.
///
/// It returns only on failure, with -1 and errno set.
int borealis_network_delay(uint16_t port, uint32_t microseconds);

/// Opens a file for reads that bypass the kernel's cache. Returns the descriptor, or -1 with errno set.
int borealis_open_uncached(const char *path);

/// Writes the rows of pgbench's accounts for `branches` branches in the text format of COPY, with random fillers.
///
/// Returns 0, or -1 with errno set.
int borealis_write_accounts(int descriptor, int branches);

#endif
