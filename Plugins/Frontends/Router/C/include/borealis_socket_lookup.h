#ifndef BOREALIS_SOCKET_LOOKUP_H
#define BOREALIS_SOCKET_LOOKUP_H

#include <stdint.h>

// Makes Linux choose the listening socket for a new TCP connection by its destination address, with a BPF program of
// the type SK_LOOKUP (since Linux 5.9; see bpf/prog_sk_lookup.rst in the kernel documentation). The program runs once
// per connection, so it adds no cost to the traffic. Unless stated otherwise, functions return 0, or -1 with errno set.

/// The maximum number of servers among which one address is balanced, which is a cluster's maximum number of instances.
#define BOREALIS_LOOKUP_SERVERS 16
/// The capacity of each BPF map: the maximum number of addresses, of servers and of counters.
#define BOREALIS_LOOKUP_ENTRIES 1024

/// The descriptors of the program's three maps, and of the link that attaches it to this process's network namespace.
/// Forwarding stops when they are closed, which includes the exit of the process.
struct borealis_lookup {
  int addresses, servers, counters, link;
};

/// Attaches the program with empty maps, which requires CAP_BPF and CAP_NET_ADMIN.
int borealis_lookup_open(struct borealis_lookup *lookup);
void borealis_lookup_close(struct borealis_lookup *lookup);

/// Forwards new connections to an address to `count` servers in round-robin order. `servers` holds numbers that were
/// registered with `borealis_lookup_add`. If `count` is 0, the address's own listener gets the connections again.
///
/// `ipv4` is in network byte order, with 0 as the wildcard. `counter` is the index at which the connections are
/// counted. It must be below BOREALIS_LOOKUP_ENTRIES, and must differ for each address.
int borealis_lookup_forward(
  const struct borealis_lookup *lookup, uint32_t ipv4, uint16_t port, uint32_t counter, const uint32_t *servers, uint32_t count);

/// Registers the listening socket of any process under `number`. The caller may then close its descriptor. Once the
/// server has closed the socket too, its share of new connections goes to the listener of their destination address.
int borealis_lookup_add(const struct borealis_lookup *lookup, uint32_t number, int socket);

/// Reads the number of forwarded connections that a counter has recorded.
int borealis_lookup_count(const struct borealis_lookup *lookup, uint32_t counter, uint64_t *count);
/// Sets a counter to 0.
int borealis_lookup_reset(const struct borealis_lookup *lookup, uint32_t counter);

/// Sets the firewall mark (SO_MARK) of a listening socket, which its connections inherit. If the socket already has a
/// mark, it keeps that one, which is returned in `mark`.
int borealis_mark(int socket, uint32_t *mark);

/// Opens a loopback TCP connection, and returns the client's socket in `ends[0]` and the server's, which has `mark`, in
/// `ends[1]`. `ipv4` (in network byte order) and `port` receive the server's address.
int borealis_connect_marked(int ends[2], uint32_t mark, uint32_t *ipv4, uint16_t *port);
/// Returns 1 if a connection that has received no data is still open, and 0 otherwise.
int borealis_is_connected(int socket);

/// Duplicates a descriptor of another process, which requires ptrace permission. Returns the duplicate, or -1.
int borealis_take_descriptor(int process, int descriptor);

#endif
