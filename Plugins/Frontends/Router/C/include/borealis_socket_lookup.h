#ifndef BOREALIS_SOCKET_LOOKUP_H
#define BOREALIS_SOCKET_LOOKUP_H

#include <stdint.h>

// Has Linux choose the listening socket of new TCP connections by their destination: a BPF program of the type SK_LOOKUP (Linux
// 5.9; kernel documentation, bpf/prog_sk_lookup.rst). It runs once for each connection, and never for what follows on it.
// Functions return 0, or -1 with the reason in errno.

/// The most servers that the clients of one address take turns at: a cluster's instances.
#define BOREALIS_LOOKUP_SERVERS 16
/// Servers and addresses that a lookup can know at a time.
#define BOREALIS_LOOKUP_ENTRIES 1024

/// A program in the network namespace of this process, and its tables; it leads nobody any more when the descriptors are closed,
/// also by the end of the process.
struct borealis_lookup {
  int addresses, servers, counters, link;
};

/// Attaches a program that knows no address yet; needs CAP_BPF and CAP_NET_ADMIN.
int borealis_lookup_open(struct borealis_lookup *lookup);
void borealis_lookup_close(struct borealis_lookup *lookup);

/// Has the clients of an address go to `servers` (numbers given to `borealis_lookup_add`) in turn, `count` of them; 0: to whoever
/// listens there. `ipv4` is in network order, 0 for any; `counter`, below the number of entries, is the address's own.
int borealis_lookup_lead(
  const struct borealis_lookup *lookup, uint32_t ipv4, uint16_t port, uint32_t counter, const uint32_t *servers, uint32_t count);

/// Knows a listening socket of any process by `number`, until it is closed; clients of a server that has gone go to whoever listens at
/// the address. Descriptor `socket` may be closed after.
int borealis_lookup_add(const struct borealis_lookup *lookup, uint32_t number, int socket);

/// The clients led on so far, by a counter's number.
int borealis_lookup_count(const struct borealis_lookup *lookup, uint32_t counter, uint64_t *count);
/// Sets it to 0.
int borealis_lookup_reset(const struct borealis_lookup *lookup, uint32_t counter);

/// Gives a listening socket a mark (socket(7), SO_MARK), which its connections will have, too; where it has one already, `mark` becomes
/// that.
int borealis_mark(int socket, uint32_t *mark);

/// Two ends of a TCP connection of this machine with itself, the second one with a mark, at an IPv4 address in network order.
int borealis_connect_marked(int ends[2], uint32_t mark, uint32_t *ipv4, uint16_t *port);
/// Whether a connection on which nothing was sent is still there.
int borealis_is_connected(int socket);

/// A descriptor of this process for one of another's; needs the right to trace it.
int borealis_take_descriptor(int process, int descriptor);

#endif
