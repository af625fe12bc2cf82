// The keepalive times of a server's clients, which are those of Plugins/Support/Keepalive/Keepalive.swift.
//
// Every client gets the defaults of RDS, because MySQL has no parameters for them. The other servers then apply their
// parameters. If BOREALIS_BEHIND_GATEWAYS is set, a remote client is another machine of the service. It gets short
// times that the parameters do not replace, because the gateways apply those to the real clients.
#define _GNU_SOURCE
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "keepalive.h"
#include "mysql_clients.h"

#ifndef TCP_RTO_MAX_MS
#define TCP_RTO_MAX_MS 44
#endif

// The port has the same offset in both families.
typedef union { struct sockaddr any; struct sockaddr_in v4; struct sockaddr_in6 v6; } ip_address;

// The port on which other machines have connected. It distinguishes their connections from those that the server opens.
static _Atomic in_port_t server_port;

// Returns the local port of a TCP connection to another machine, and 0 for any other socket.
static in_port_t port_if_remote(int socket) {
  ip_address own, peer;
  socklen_t own_size = sizeof own, peer_size = sizeof peer;
  if (getsockname(socket, &own.any, &own_size) != 0 || getpeername(socket, &peer.any, &peer_size) != 0) return 0;
  int is_remote = own.any.sa_family == AF_INET
    ? own.v4.sin_addr.s_addr != peer.v4.sin_addr.s_addr
    : own.any.sa_family == AF_INET6 && memcmp(&own.v6.sin6_addr, &peer.v6.sin6_addr, sizeof own.v6.sin6_addr) != 0;
  return is_remote ? own.v4.sin_port : 0;
}

// A failure is ignored, because it means that the kernel lacks the option or that the connection has ended.
static void set(int socket, int level, int name, int value) {
  syscall(SYS_setsockopt, socket, level, name, &value, sizeof value);
}

void borealis_set_keepalive(int client) {
  in_port_t port = port_if_remote(client);
  if (port == 0) return;
  int is_machine = getenv("BOREALIS_BEHIND_GATEWAYS") != NULL;
  set(client, IPPROTO_TCP, TCP_KEEPIDLE, is_machine ? 4 : 300);
  set(client, IPPROTO_TCP, TCP_KEEPINTVL, is_machine ? 1 : 30);
  set(client, IPPROTO_TCP, TCP_KEEPCNT, is_machine ? 7 : 2);
  set(client, SOL_SOCKET, SO_KEEPALIVE, 1);
  if (!is_machine) return;
  set(client, IPPROTO_TCP, TCP_RTO_MAX_MS, 2750);
  server_port = port;
}

int setsockopt(int socket, int level, int name, const void *value, socklen_t size) {
  // MySQL and MariaDB set this option just before a login, in the thread that handles it.
  if (level == SOL_SOCKET && name == SO_KEEPALIVE) note_login_thread(socket);
  int is_time = name == TCP_KEEPIDLE || name == TCP_KEEPINTVL || name == TCP_KEEPCNT || name == TCP_USER_TIMEOUT;
  if (level == IPPROTO_TCP && is_time && server_port != 0 && port_if_remote(socket) == server_port) return 0;
  return (int)syscall(SYS_setsockopt, socket, level, name, value, size);
}
