#ifndef BOREALIS_BENCH_H
#define BOREALIS_BENCH_H
#include <stdint.h>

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
