#define _GNU_SOURCE
#include "borealis_socket_lookup.h"

#include <errno.h>

#ifdef __linux__

#include <fcntl.h>
#include <linux/bpf.h>
#include <netinet/in.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

// This file builds a BPF program that hands each new TCP connection to a server's listening socket. It uses three maps:
// `addresses` maps a destination to a `choice` of server numbers, `servers` maps a number to a socket, and `counters`
// holds each destination's round-robin position and its number of forwarded connections.
struct address { uint32_t ipv4, port; };
struct choice { uint32_t count, counter, servers[BOREALIS_LOOKUP_SERVERS]; };
struct counts { uint64_t next, forwarded; };

static int bpf(int command, union bpf_attr *attributes) {
  return (int)syscall(SYS_bpf, command, attributes, sizeof *attributes);
}
static int map(uint32_t type, uint32_t key, uint32_t value) {
  union bpf_attr a;
  memset(&a, 0, sizeof a);
  a.map_type = type, a.key_size = key, a.value_size = value, a.max_entries = BOREALIS_LOOKUP_ENTRIES;
  return bpf(BPF_MAP_CREATE, &a);
}
static int element(int command, int map, const void *key, void *value) {
  union bpf_attr a;
  memset(&a, 0, sizeof a);
  a.map_fd = (uint32_t)map, a.key = (uintptr_t)key, a.value = (uintptr_t)value;
  return bpf(command, &a);
}

// These macros encode BPF instructions, because the kernel's own (linux/filter.h) are not available in user space.
#define INSTRUCTION(c, d, s, o, i) ((struct bpf_insn){.code = (c), .dst_reg = (d), .src_reg = (s), .off = (o), .imm = (i)})
#define SET(d, i) INSTRUCTION(BPF_ALU64 | BPF_MOV | BPF_K, d, 0, 0, i)
#define COPY(d, s) INSTRUCTION(BPF_ALU64 | BPF_MOV | BPF_X, d, s, 0, 0)
#define ADD(d, i) INSTRUCTION(BPF_ALU64 | BPF_ADD | BPF_K, d, 0, 0, i)
#define ADD_REGISTER(d, s) INSTRUCTION(BPF_ALU64 | BPF_ADD | BPF_X, d, s, 0, 0)
#define AND(d, i) INSTRUCTION(BPF_ALU64 | BPF_AND | BPF_K, d, 0, 0, i)
#define SHIFT_LEFT(d, i) INSTRUCTION(BPF_ALU64 | BPF_LSH | BPF_K, d, 0, 0, i)
#define REMAINDER(d, s) INSTRUCTION(BPF_ALU64 | BPF_MOD | BPF_X, d, s, 0, 0)
#define LOAD(d, s, o) INSTRUCTION(BPF_LDX | BPF_MEM | BPF_W, d, s, o, 0)
#define STORE(d, o, s) INSTRUCTION(BPF_STX | BPF_MEM | BPF_W, d, s, o, 0)
#define STORE_ZERO(d, o) INSTRUCTION(BPF_ST | BPF_MEM | BPF_W, d, 0, o, 0)
#define FETCH_ADD(d, o, s) INSTRUCTION(BPF_STX | BPF_ATOMIC | BPF_DW, d, s, o, BPF_ADD | BPF_FETCH)
#define UNLESS_ZERO(r, to) INSTRUCTION(BPF_JMP | BPF_JNE | BPF_K, r, 0, to, 0)
#define IF_ZERO(r, to) INSTRUCTION(BPF_JMP | BPF_JEQ | BPF_K, r, 0, to, 0)
#define CALL(f) INSTRUCTION(BPF_JMP | BPF_CALL, 0, 0, 0, BPF_FUNC_##f)
#define MAP(d, fd) INSTRUCTION(BPF_LD | BPF_DW | BPF_IMM, d, BPF_PSEUDO_MAP_FD, 0, fd), INSTRUCTION(0, 0, 0, 0, 0)
#define EXIT INSTRUCTION(BPF_JMP | BPF_EXIT, 0, 0, 0, 0)

/// A placeholder for a jump offset, which `load` replaces with the distance to the program's last two instructions.
#define PASS 0x7fff

/// Loads the program, and returns its descriptor. The kernel verifies that it terminates and stays within its maps.
static int load(const struct borealis_lookup *l) {
  enum { r0, r1, r2, r3, r4, r5, context, choice, found, stack = 10 };
  // These are the stack offsets of the keys for the three maps.
  enum { address = -8, server = -16, counter = -24 };
  struct bpf_insn code[] = {
    COPY(context, r1),
    // Look up the destination, whose port is in host byte order and whose address is in network byte order.
    LOAD(r1, context, offsetof(struct bpf_sk_lookup, local_ip4)),
    STORE(stack, address, r1),
    LOAD(r1, context, offsetof(struct bpf_sk_lookup, local_port)),
    STORE(stack, address + 4, r1),
    MAP(r1, l->addresses), COPY(r2, stack), ADD(r2, address), CALL(map_lookup_elem),
    // If there is no entry, try the wildcard address with the same port.
    UNLESS_ZERO(r0, 6),
    STORE_ZERO(stack, address),
    MAP(r1, l->addresses), COPY(r2, stack), ADD(r2, address), CALL(map_lookup_elem),
    IF_ZERO(r0, PASS),
    COPY(choice, r0),

    // Select the next server in round-robin order.
    LOAD(r1, choice, offsetof(struct choice, counter)),
    STORE(stack, counter, r1),
    MAP(r1, l->counters), COPY(r2, stack), ADD(r2, counter), CALL(map_lookup_elem),
    IF_ZERO(r0, PASS),
    COPY(found, r0),
    SET(r1, 1),
    FETCH_ADD(found, offsetof(struct counts, next), r1),
    LOAD(r2, choice, offsetof(struct choice, count)),
    IF_ZERO(r2, PASS),
    REMAINDER(r1, r2),
    AND(r1, BOREALIS_LOOKUP_SERVERS - 1),
    SHIFT_LEFT(r1, 2),
    ADD_REGISTER(choice, r1),
    LOAD(r1, choice, offsetof(struct choice, servers)),
    STORE(stack, server, r1),

    // Assign the server's socket unless it has been closed, and release the reference that the lookup has taken.
    MAP(r1, l->servers), COPY(r2, stack), ADD(r2, server), CALL(map_lookup_elem),
    IF_ZERO(r0, PASS),
    COPY(choice, r0),
    COPY(r1, context), COPY(r2, choice), SET(r3, 0), CALL(sk_assign),
    COPY(context, r0),
    COPY(r1, choice), CALL(sk_release),
    UNLESS_ZERO(context, PASS),
    SET(r1, 1),
    FETCH_ADD(found, offsetof(struct counts, forwarded), r1),

    // The connection goes to the assigned socket or, if there is none, to the destination's own listener.
    SET(r0, SK_PASS), EXIT,
  };
  const int count = sizeof code / sizeof code[0];
  for (int i = 0; i < count; i++)
    if (code[i].off == PASS) code[i].off = (int16_t)(count - 2 - i - 1);
  union bpf_attr a;
  memset(&a, 0, sizeof a);
  a.prog_type = BPF_PROG_TYPE_SK_LOOKUP, a.expected_attach_type = BPF_SK_LOOKUP;
  a.insns = (uintptr_t)code, a.insn_cnt = (uint32_t)count;
  a.license = (uintptr_t)"Apache-2.0";
  memcpy(a.prog_name, "borealis", 9);
  return bpf(BPF_PROG_LOAD, &a);
}

int borealis_lookup_open(struct borealis_lookup *l) {
  *l = (struct borealis_lookup){-1, -1, -1, -1};
  int program = -1, space = -1;
  if ((l->addresses = map(BPF_MAP_TYPE_HASH, sizeof(struct address), sizeof(struct choice))) >= 0
      && (l->servers = map(BPF_MAP_TYPE_SOCKMAP, sizeof(uint32_t), sizeof(uint64_t))) >= 0
      && (l->counters = map(BPF_MAP_TYPE_ARRAY, sizeof(uint32_t), sizeof(struct counts))) >= 0
      && (program = load(l)) >= 0
      && (space = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC)) >= 0) {
    union bpf_attr a;
    memset(&a, 0, sizeof a);
    a.link_create.prog_fd = (uint32_t)program, a.link_create.target_fd = (uint32_t)space;
    a.link_create.attach_type = BPF_SK_LOOKUP;
    l->link = bpf(BPF_LINK_CREATE, &a);
  }
  int reason = errno;
  // The link stays attached without these two descriptors.
  if (space >= 0) close(space);
  if (program >= 0) close(program);
  if (l->link >= 0) return 0;
  borealis_lookup_close(l);
  errno = reason;
  return -1;
}
void borealis_lookup_close(struct borealis_lookup *l) {
  int *all[] = {&l->link, &l->addresses, &l->servers, &l->counters};
  for (int i = 0; i < 4; i++) {
    if (*all[i] >= 0) close(*all[i]);
    *all[i] = -1;
  }
}

int borealis_lookup_forward(
  const struct borealis_lookup *l, uint32_t ipv4, uint16_t port, uint32_t counter, const uint32_t *servers, uint32_t count) {
  struct address key = {ipv4, port};
  if (count == 0) return element(BPF_MAP_DELETE_ELEM, l->addresses, &key, NULL) == 0 || errno == ENOENT ? 0 : -1;
  if (count > BOREALIS_LOOKUP_SERVERS) return errno = E2BIG, -1;
  struct choice value = {count, counter, {0}};
  memcpy(value.servers, servers, count * sizeof *servers);
  return element(BPF_MAP_UPDATE_ELEM, l->addresses, &key, &value);
}
int borealis_lookup_add(const struct borealis_lookup *l, uint32_t number, int socket) {
  uint64_t value = (uint64_t)socket;
  return element(BPF_MAP_UPDATE_ELEM, l->servers, &number, &value);
}
int borealis_lookup_count(const struct borealis_lookup *l, uint32_t counter, uint64_t *count) {
  struct counts value = {0, 0};
  if (element(BPF_MAP_LOOKUP_ELEM, l->counters, &counter, &value) != 0) return -1;
  *count = value.forwarded;
  return 0;
}
int borealis_lookup_reset(const struct borealis_lookup *l, uint32_t counter) {
  struct counts value = {0, 0};
  return element(BPF_MAP_UPDATE_ELEM, l->counters, &counter, &value);
}

int borealis_mark(int socket, uint32_t *mark) {
  uint32_t known = 0;
  socklen_t size = sizeof known;
  if (getsockopt(socket, SOL_SOCKET, SO_MARK, &known, &size) != 0) return -1;
  if (known == 0) return setsockopt(socket, SOL_SOCKET, SO_MARK, mark, sizeof *mark);
  *mark = known;
  return 0;
}

int borealis_connect_marked(int ends[2], uint32_t mark, uint32_t *ipv4, uint16_t *port) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
  struct sockaddr *any = (struct sockaddr *)&address;
  socklen_t size = sizeof address;
  int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  ends[0] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), ends[1] = -1;
  int is_made = listener >= 0 && ends[0] >= 0
    && borealis_mark(listener, &mark) == 0
    && bind(listener, any, size) == 0 && listen(listener, 1) == 0 && getsockname(listener, any, &size) == 0
    && connect(ends[0], any, size) == 0 && (ends[1] = accept4(listener, NULL, NULL, SOCK_CLOEXEC)) >= 0;
  int reason = errno;
  if (listener >= 0) close(listener);
  *ipv4 = address.sin_addr.s_addr, *port = ntohs(address.sin_port);
  if (is_made) return 0;
  if (ends[0] >= 0) close(ends[0]);
  errno = reason;
  return -1;
}

int borealis_is_connected(int socket) {
  char byte;
  return recv(socket, &byte, 1, MSG_DONTWAIT) < 0 && errno == EAGAIN;
}

int borealis_take_descriptor(int process, int descriptor) {
  int target = (int)syscall(SYS_pidfd_open, process, 0);
  if (target < 0) return -1;
  int taken = (int)syscall(SYS_pidfd_getfd, target, descriptor, 0);
  int reason = errno;
  close(target);
  errno = reason;
  return taken;
}

#else

int borealis_lookup_open(struct borealis_lookup *l) { return errno = ENOSYS, -1; }
void borealis_lookup_close(struct borealis_lookup *l) {}
int borealis_lookup_forward(
  const struct borealis_lookup *l, uint32_t ipv4, uint16_t port, uint32_t counter, const uint32_t *servers, uint32_t count) {
  return errno = ENOSYS, -1;
}
int borealis_lookup_add(const struct borealis_lookup *l, uint32_t number, int socket) { return errno = ENOSYS, -1; }
int borealis_lookup_count(const struct borealis_lookup *l, uint32_t counter, uint64_t *count) { return errno = ENOSYS, -1; }
int borealis_lookup_reset(const struct borealis_lookup *l, uint32_t counter) { return errno = ENOSYS, -1; }
int borealis_mark(int socket, uint32_t *mark) { return errno = ENOSYS, -1; }
int borealis_connect_marked(int ends[2], uint32_t mark, uint32_t *ipv4, uint16_t *port) { return errno = ENOSYS, -1; }
int borealis_is_connected(int socket) { return 0; }
int borealis_take_descriptor(int process, int descriptor) { return errno = ENOSYS, -1; }

#endif
