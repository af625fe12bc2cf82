#ifndef BOREALIS_BENCH_H
#define BOREALIS_BENCH_H
#include <stdint.h>

/// The least that a 4-of-6 durable append can cost on this machine: six threads, six preallocated files in `directory`,
/// one 4 KiB pwrite and one fdatasync each, a commit counts when four have returned. Fills `nanoseconds` with the
/// latency of each of `commits` commits. The files stay, for the next call. Returns 0, or -1 with errno.
int borealis_quorum_limit(const char *directory, int commits, uint64_t *nanoseconds);

/// Plays a process of storage nodes that does the least: it prints its port on the loopback, and for each request
/// writes 4 KiB for each of `copies` copies to the file at `path`, calls fdatasync once, and answers. It answers a read
/// with 8 KiB at once. Returns only where it fails, with -1 and errno.
int borealis_network_serve(const char *path, int copies);

/// Sends `requests` requests of 300 bytes, one after the other, to the `count` such processes at `ports`; each counts
/// when `needed` have answered. They are reads where `reads` is not 0. Fills `nanoseconds` with the latency of each.
/// Returns 0, or -1 with errno.
int borealis_network_limit(const uint16_t *ports, int count, int needed, int reads, int requests, uint64_t *nanoseconds);

#endif
