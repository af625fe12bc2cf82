#define _GNU_SOURCE
#include "borealis_bench.h"
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { block = 4096, file_size = 4 << 20, peers_max = 6, request_size = 300, ack_size = 56, page_size = 8192 + 56 };

/// Returns the request number with which a request and its reply begin: positive for a write, negative for a read.
static int64_t number_of(const char *message) {
  int64_t number;
  memcpy(&number, message, sizeof number);
  return number;
}

static struct sockaddr_in loopback(uint16_t port) {
  return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static int send_at_once(int socket) {
  int on = 1;
  return setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
}

/// Serves one client until it disconnects. Requests that arrive together share one flush, as in a storage node.
static void answer(int client, int file, int copies, off_t *offset) {
  static char in[64 * request_size], out[page_size], zeros[peers_max * block];
  for (ssize_t count; (count = recv(client, in, sizeof in, 0)) > 0;) {
    ssize_t rest = (request_size - count % request_size) % request_size;
    if (rest > 0 && recv(client, in + count, rest, MSG_WAITALL) != rest) return;
    int64_t number = number_of(in + count + rest - request_size);
    if (number > 0) {
      if (*offset + copies * block > file_size) *offset = 0;
      if (pwrite(file, zeros, copies * block, *offset) != copies * block || fdatasync(file) != 0) return;
      *offset += copies * block;
    }
    memcpy(out, &number, sizeof number);
    if (send(client, out, number > 0 ? ack_size : page_size, MSG_NOSIGNAL) < 0) return;
  }
}

int borealis_network_serve(const char *path, int copies) {
  static char zeros[block];
  struct sockaddr_in address = loopback(0);
  socklen_t size = sizeof address;
  if (copies < 1 || copies > peers_max) return errno = EINVAL, -1;
  int file = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0644), listener = socket(AF_INET, SOCK_STREAM, 0);
  if (file < 0 || listener < 0) return -1;
  // Fill the file in 4 KiB writes. After larger writes, the kernel may cache it in larger units, and each later flush
  // would write a whole unit.
  for (off_t at = 0; at < file_size; at += block)
    if (pwrite(file, zeros, block, at) != block) return -1;
  if (fsync(file) != 0 || bind(listener, (struct sockaddr *)&address, size) != 0 || listen(listener, 8) != 0 ||
      getsockname(listener, (struct sockaddr *)&address, &size) != 0)
    return -1;
  printf("The server listens on 127.0.0.1:%d\n", ntohs(address.sin_port));
  fflush(stdout);
  off_t offset = 0;
  for (int client; (client = accept(listener, 0, 0)) >= 0; close(client))
    if (send_at_once(client) == 0) answer(client, file, copies, &offset);
  return -1;
}

static uint64_t now(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

/// Sends one request to all servers, and waits until `needed` of them have replied to it.
static int ask(struct pollfd *peers, int count, int needed, int64_t number) {
  char message[page_size];
  ssize_t size = number > 0 ? ack_size : page_size;
  memset(message, 0, request_size);
  memcpy(message, &number, sizeof number);
  for (int i = 0; i < count; i++)
    if (send(peers[i].fd, message, request_size, MSG_NOSIGNAL) != request_size) return -1;
  while (needed > 0) {
    errno = ETIMEDOUT;
    if (poll(peers, count, 60000) <= 0) return -1;
    for (int i = 0; i < count; i++) {
      if (peers[i].revents == 0) continue;
      errno = ECONNRESET;
      if (recv(peers[i].fd, message, size, MSG_WAITALL) != size) return -1;
      needed -= number_of(message) == number;
    }
  }
  return 0;
}

int borealis_network_limit(const uint16_t *ports, int count, int needed, int reads, int requests, uint64_t *nanoseconds) {
  struct pollfd peers[peers_max];
  int made = 0, failed = 0;
  if (count > peers_max || needed > count) return errno = EINVAL, -1;
  for (; made < count && !failed; made++) {
    struct sockaddr_in address = loopback(ports[made]);
    int peer = socket(AF_INET, SOCK_STREAM, 0);
    peers[made] = (struct pollfd){.fd = peer, .events = POLLIN};
    failed = peer < 0 || send_at_once(peer) != 0 || connect(peer, (struct sockaddr *)&address, sizeof address) != 0;
  }
  for (int k = 1; k <= requests && !failed; k++) {
    uint64_t start = now();
    failed = ask(peers, count, needed, reads ? -k : k) != 0;
    nanoseconds[k - 1] = now() - start;
  }
  int reason = errno;
  for (int i = 0; i < made; i++) close(peers[i].fd);
  errno = reason;
  return failed ? -1 : 0;
}
