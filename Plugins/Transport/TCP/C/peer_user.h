#ifndef BOREALIS_TCP_PEER_USER_H
#define BOREALIS_TCP_PEER_USER_H
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#ifdef __linux__
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>

static inline void borealis_tcp_copy_end(const struct sockaddr_storage *end, void *address, void *port) {
  const struct sockaddr_in *four = (const struct sockaddr_in *)end;
  const struct sockaddr_in6 *six = (const struct sockaddr_in6 *)end;
  if (end->ss_family == AF_INET) memcpy(address, &four->sin_addr, 4); else memcpy(address, &six->sin6_addr, 16);
  memcpy(port, end->ss_family == AF_INET ? &four->sin_port : &six->sin6_port, 2);
}

/// Asks the kernel for the user of the socket that is connected from `source` to `destination`; see sock_diag(7).
static inline int64_t borealis_tcp_user(const struct sockaddr_storage *source, const struct sockaddr_storage *destination) {
  struct { struct nlmsghdr head; struct inet_diag_req_v2 body; } request = {
      .head = {.nlmsg_len = sizeof request, .nlmsg_type = SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST},
      .body = {.sdiag_family = source->ss_family, .sdiag_protocol = IPPROTO_TCP, .idiag_states = ~0u,
               .id.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}};
  borealis_tcp_copy_end(source, request.body.id.idiag_src, &request.body.id.idiag_sport);
  borealis_tcp_copy_end(destination, request.body.id.idiag_dst, &request.body.id.idiag_dport);
  int channel = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
  if (channel < 0) return -errno;
  struct { struct nlmsghdr head; union { struct inet_diag_msg found; int error; } body; } reply;
  struct sockaddr_nl kernel = {.nl_family = AF_NETLINK};
  // The kernel queues its reply before `send` returns, so `recv` need not wait. Connecting the netlink socket to the
  // kernel keeps other processes from forging a reply.
  ssize_t count = connect(channel, (struct sockaddr *)&kernel, sizeof kernel) != 0 || send(channel, &request, sizeof request, 0) < 0
                      ? -1 : recv(channel, &reply, sizeof reply, MSG_DONTWAIT);
  int failure = errno;
  close(channel);
  if (count < 0) return -failure;
  if (count >= (ssize_t)NLMSG_LENGTH(sizeof(int)) && reply.head.nlmsg_type == NLMSG_ERROR && reply.body.error < 0) return reply.body.error;
  if (count != sizeof reply || reply.head.nlmsg_type != SOCK_DIAG_BY_FAMILY) return -EPROTO;
  // A socket that is not accepted yet, or already closed, has no inode, and the kernel may report root as its user. The
  // lookup can also return a listening socket instead of the connection. Neither result identifies the peer.
  int state = reply.body.found.idiag_state;
  int is_connected = state == TCP_ESTABLISHED || state == TCP_FIN_WAIT1 || state == TCP_FIN_WAIT2;
  return is_connected && reply.body.found.idiag_inode != 0 ? (int64_t)reply.body.found.idiag_uid : -EAGAIN;
}
#else
static inline int64_t borealis_tcp_user(const struct sockaddr_storage *source, const struct sockaddr_storage *destination) {
  return -ENOSYS;
}
#endif

/// The user who owns the other end of a connection within this machine, or a negated errno value: EAGAIN if no process
/// holds that end at present, and ENOTCONN if the connection was reset.
static inline int64_t borealis_tcp_peer_user(int socket) {
  struct sockaddr_storage own, peer;
  socklen_t own_size = sizeof own, peer_size = sizeof peer;
  if (getsockname(socket, (struct sockaddr *)&own, &own_size) != 0 || getpeername(socket, (struct sockaddr *)&peer, &peer_size) != 0)
    return -ENOTCONN;
  int64_t user = borealis_tcp_user(&peer, &own);
  // Check that the connection still exists. After a reset, the lookup may have found another with the same addresses.
  return getpeername(socket, (struct sockaddr *)&peer, &peer_size) == 0 ? user : -ENOTCONN;
}

#endif
