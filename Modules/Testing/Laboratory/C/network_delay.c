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
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

static struct sockaddr_in loopback(uint16_t port) {
  return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static int send_at_once(int socket) {
  int on = 1;
  return setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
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

static uint64_t now(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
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
