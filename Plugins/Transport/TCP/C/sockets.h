#ifndef BOREALIS_TCP_SOCKETS_H
#define BOREALIS_TCP_SOCKETS_H
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/// Error codes in addition to the errno values. The functions in this file return both kinds negated.
enum { BOREALIS_TCP_UNKNOWN_HOST = 100000, BOREALIS_TCP_NOT_LOOPBACK = 100001 };

/// Makes a descriptor non-blocking, and closes it on exec.
static inline void borealis_tcp_detach(int descriptor) {
  fcntl(descriptor, F_SETFD, FD_CLOEXEC);
  fcntl(descriptor, F_SETFL, fcntl(descriptor, F_GETFL) | O_NONBLOCK);
}

static inline int borealis_tcp_prepare(int socket) {
  if (socket < 0) return -errno;
  int on = 1;
  borealis_tcp_detach(socket);
  setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
#ifdef SO_NOSIGPIPE
  setsockopt(socket, SOL_SOCKET, SO_NOSIGPIPE, &on, sizeof on);
#endif
  return socket;
}

static inline int borealis_tcp_is_loopback(const struct sockaddr *address) {
  if (address->sa_family == AF_INET) return ntohl(((const struct sockaddr_in *)address)->sin_addr.s_addr) >> 24 == 127;
  return address->sa_family == AF_INET6 && IN6_IS_ADDR_LOOPBACK(&((const struct sockaddr_in6 *)address)->sin6_addr);
}

static inline int borealis_tcp_connect(int socket, const struct addrinfo *to, int milliseconds) {
  if (connect(socket, to->ai_addr, to->ai_addrlen) == 0) return 0;
  if (errno != EINPROGRESS) return errno;
  struct pollfd wait = {.fd = socket, .events = POLLOUT};
  int failure = ETIMEDOUT;
  socklen_t size = sizeof failure;
  if (poll(&wait, 1, milliseconds) == 1) getsockopt(socket, SOL_SOCKET, SO_ERROR, &failure, &size);
  return failure;
}

/// Returns a listening or a connected socket, or a negated error code. It tries each address of `host` in turn, and
/// waits up to `milliseconds` for each connection. It blocks while the name is resolved.
static inline int borealis_tcp_open(const char *host, const char *port, int listens, int loopback_only, int milliseconds) {
  struct addrinfo wanted = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV}, *found;
  if (getaddrinfo(host, port, &wanted, &found) != 0) return -BOREALIS_TCP_UNKNOWN_HOST;
  int result = -BOREALIS_TCP_NOT_LOOPBACK, on = 1, off = 0;
  for (const struct addrinfo *one = found; one && result < 0; one = one->ai_next) {
    if (loopback_only && !borealis_tcp_is_loopback(one->ai_addr)) continue;
    int made = result = borealis_tcp_prepare(socket(one->ai_family, SOCK_STREAM, 0)), failure = 0;
    if (made < 0) continue;
    if (listens) {
      setsockopt(made, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
      if (one->ai_family == AF_INET6) setsockopt(made, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off);
      if (bind(made, one->ai_addr, one->ai_addrlen) != 0 || listen(made, 128) != 0) failure = errno;
    } else {
      failure = borealis_tcp_connect(made, one, milliseconds);
    }
    if (failure == 0) break;
    close(made);
    result = -failure;
  }
  freeaddrinfo(found);
  return result;
}

/// If the name `host` resolves to a loopback address, writes that address to `text` and returns 1. Many systems map the
/// machine's own name that way in /etc/hosts. Returns 0 for other names, numeric addresses and "localhost".
static inline int borealis_tcp_own_loopback(const char *host, char *text, socklen_t capacity) {
  struct addrinfo wanted = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST}, *found;
  if (getaddrinfo(host, 0, &wanted, &found) == 0) return freeaddrinfo(found), 0;
  wanted.ai_flags = 0;
  if (strstr(host, "localhost") || strcmp(host, "ip6-loopback") == 0 || getaddrinfo(host, 0, &wanted, &found) != 0) return 0;
  const struct addrinfo *own = 0;
  for (const struct addrinfo *one = found; one; one = one->ai_next)
    if (borealis_tcp_is_loopback(one->ai_addr) && (!own || own->ai_family != AF_INET)) own = one;
  int is_own = own && getnameinfo(own->ai_addr, own->ai_addrlen, text, capacity, 0, 0, NI_NUMERICHOST) == 0;
  freeaddrinfo(found);
  return is_own;
}

/// Writes the source address of the route to `host` to `text` and returns 1, or returns 0 if there is no route or only
/// a loopback one. Nothing is sent, because connecting a datagram socket only consults the routing table.
static inline int borealis_tcp_source(const char *host, char *text, socklen_t capacity) {
  struct addrinfo wanted = {.ai_socktype = SOCK_DGRAM, .ai_flags = AI_NUMERICSERV}, *found;
  if (getaddrinfo(host, "9", &wanted, &found) != 0) return 0;
  int is_found = 0;
  for (const struct addrinfo *one = found; one && !is_found; one = one->ai_next) {
    struct sockaddr_storage own;
    socklen_t size = sizeof own;
    int made = borealis_tcp_prepare(socket(one->ai_family, SOCK_DGRAM, 0));
    if (made < 0) continue;
    is_found = connect(made, one->ai_addr, one->ai_addrlen) == 0 && getsockname(made, (struct sockaddr *)&own, &size) == 0 &&
               !borealis_tcp_is_loopback((struct sockaddr *)&own) &&
               getnameinfo((struct sockaddr *)&own, size, text, capacity, 0, 0, NI_NUMERICHOST) == 0;
    close(made);
  }
  freeaddrinfo(found);
  return is_found;
}

static inline int borealis_tcp_accept(int listener) { return borealis_tcp_prepare(accept(listener, 0, 0)); }

/// Returns the local port of a socket.
static inline uint16_t borealis_tcp_port(int socket) {
  struct sockaddr_storage address = {0};
  socklen_t size = sizeof address;
  getsockname(socket, (struct sockaddr *)&address, &size);
  return ntohs(
      address.ss_family == AF_INET6 ? ((struct sockaddr_in6 *)&address)->sin6_port : ((struct sockaddr_in *)&address)->sin_port);
}

/// Sends without blocking or raising SIGPIPE. Returns the number of bytes sent, which may be 0, or a negated errno
/// value.
static inline long borealis_tcp_send(int socket, const void *bytes, size_t count) {
#ifdef MSG_NOSIGNAL
  long sent = send(socket, bytes, count, MSG_NOSIGNAL);
#else
  long sent = send(socket, bytes, count, 0);
#endif
  return sent >= 0 ? sent : errno == EAGAIN || errno == EINTR ? 0 : -errno;
}

#endif
