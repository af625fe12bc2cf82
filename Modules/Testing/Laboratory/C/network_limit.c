#define _GNU_SOURCE
#include "borealis_bench.h"
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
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

static int listen_and_announce(int listener) {
  struct sockaddr_in address = loopback(0);
  socklen_t size = sizeof address;
  if (bind(listener, (struct sockaddr *)&address, size) != 0 || listen(listener, 64) != 0 ||
      getsockname(listener, (struct sockaddr *)&address, &size) != 0)
    return -1;
  printf("The server listens on 127.0.0.1:%d\n", ntohs(address.sin_port));
  return fflush(stdout);
}

int borealis_network_serve(const char *path, int copies) {
  static char zeros[block];
  if (copies < 1 || copies > peers_max) return errno = EINVAL, -1;
  int file = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0644), listener = socket(AF_INET, SOCK_STREAM, 0);
  if (file < 0 || listener < 0) return -1;
  // Fill the file in 4 KiB writes. After larger writes, the kernel may cache it in larger units, and each later flush
  // would write a whole unit.
  for (off_t at = 0; at < file_size; at += block)
    if (pwrite(file, zeros, block, at) != block) return -1;
  if (fsync(file) != 0 || listen_and_announce(listener) != 0) return -1;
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

enum { slots = 256 };

/// One direction of a relayed connection, with the data that is not due yet.
struct direction {
  int from, to;
  uint64_t delay;
  struct slot {
    uint64_t due;
    ssize_t count;
    char bytes[64 << 10];
  } queue[slots];
};

/// Forwards one direction until it ends. It keeps reading while earlier data waits, so that delays do not add up.
static void *forward(void *argument) {
  struct direction *d = argument;
  pthread_detach(pthread_self());
  for (unsigned head = 0, tail = 0, is_open = 1; is_open || head != tail;) {
    if (head == tail) head = tail = 0;
    struct slot *first = &d->queue[head % slots], *next = &d->queue[tail % slots];
    int64_t left = head == tail ? 1000000000 : (int64_t)(first->due - now());
    struct pollfd input = {.fd = is_open && tail - head < slots ? d->from : -1, .events = POLLIN};
    if (left <= 0) {
      if (write(d->to, first->bytes, first->count) != first->count) break;
      head++;
    } else if (ppoll(&input, 1, &(struct timespec){left / 1000000000, left % 1000000000}, NULL) > 0) {
      next->count = read(d->from, next->bytes, sizeof next->bytes);
      next->due = now() + d->delay;
      is_open = next->count > 0;
      tail += is_open;
    }
  }
  shutdown(d->to, SHUT_WR);
  close(d->from);
  close(d->to);
  free(d);
  return NULL;
}

static int start_forwarding(int from, int to, uint32_t microseconds) {
  struct direction *d = malloc(sizeof *d);
  pthread_t thread;
  if (!d || send_at_once(to) != 0 || (d->from = dup(from)) < 0 || (d->to = dup(to)) < 0) return -1;
  d->delay = microseconds * 1000ull;
  return (errno = pthread_create(&thread, NULL, forward, d)) == 0 ? 0 : -1;
}

int borealis_network_delay(uint16_t port, uint32_t microseconds) {
  struct sockaddr_in target = loopback(port);
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  signal(SIGPIPE, SIG_IGN);
  // The default timer slack would add 50 microseconds to each delay.
  prctl(PR_SET_TIMERSLACK, 1);
  if (listener < 0 || listen_and_announce(listener) != 0) return -1;
  for (int client; (client = accept(listener, 0, 0)) >= 0; close(client)) {
    int server = socket(AF_INET, SOCK_STREAM, 0);
    if (server < 0) return -1;
    if (connect(server, (struct sockaddr *)&target, sizeof target) == 0 &&
        (start_forwarding(client, server, microseconds) != 0 || start_forwarding(server, client, microseconds) != 0))
      return -1;
    close(server);
  }
  return -1;
}

int borealis_open_uncached(const char *path) { return open(path, O_RDONLY | O_DIRECT | O_CLOEXEC); }
