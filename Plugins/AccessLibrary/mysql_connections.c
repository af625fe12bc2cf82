// Reserves connections of MySQL and MariaDB for the cluster. The servers themselves reserve only one, and any client
// that has not logged in yet can occupy it.
//
// The cluster adds BOREALIS_RESERVED_CONNECTIONS to max_connections, and this file keeps clients from using those. Readers
// connect to the same port as clients, so a connection can be judged only at its login.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "mysql_clients.h"

// The parts of the reserve that are not for the cluster's account: sessions of the master user on the Unix socket, such
// as that of `borealis sql`, logins in progress, and closed connections that the server still counts.
enum { LOCAL_SESSIONS = 4, LOGINS = 40, CLOSING_MAX = 8 };
// A login is not interrupted before it has had this time. Further connections wait in the kernel's queue meanwhile.
enum { LOGIN_MILLISECONDS = 250 };

enum state { LOGGING_IN, CLIENT, CLUSTER, CLOSING, STATES };
// The server closes a socket without notice and reuses its descriptor, so the inode identifies it.
struct connection { int socket; ino_t inode; bool is_local; enum state state; int64_t accepted_at; };

static const volatile unsigned long *max_connections;
static size_t reserved;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct connection *connections;
static size_t length, capacity;
// Set if a login could not be matched to its socket. The connection would be taken for one that has not logged in.
static bool is_unreliable;
static __thread ino_t login_inode;

__attribute__((constructor)) static void find_limit(void) {
  const char *given = getenv("BOREALIS_RESERVED_CONNECTIONS");
  if (given == NULL) return;
  reserved = strtoul(given, NULL, 10);
  max_connections = dlsym(RTLD_DEFAULT, "max_connections");
}

// MySQL lowers max_connections if it may not open enough files.
static size_t client_limit(void) {
  size_t total = *max_connections;
  return total > reserved ? total - reserved : 10;
}

static int64_t milliseconds(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static ino_t inode_of(int socket) {
  struct stat status;
  return fstat(socket, &status) == 0 && S_ISSOCK(status.st_mode) ? status.st_ino : 0;
}

// MARK: The table, for which the caller holds `lock`

// Counts the connections in each state. The counts include closed connections unless `is_exact` is set.
static void count(size_t counts[STATES], bool is_exact) {
  for (int state = 0; state < STATES; state++) counts[state] = 0;
  for (size_t i = length; i-- > 0;) {
    if (is_exact && inode_of(connections[i].socket) != connections[i].inode) {
      connections[i] = connections[--length];
    } else {
      counts[connections[i].state]++;
    }
  }
}

static void add(struct connection new) {
  size_t i = 0;
  while (i < length && connections[i].socket != new.socket) i++;
  if (i == capacity) {
    struct connection *larger = reallocarray(connections, 2 * capacity + 64, sizeof *connections);
    if (larger == NULL) return;
    connections = larger, capacity = 2 * capacity + 64;
  }
  connections[i] = new;
  if (i == length) length++;
}

static void close_connection(struct connection *connection) {
  // The copy cannot be closed and reused between the check and the shutdown. Closing a copy of a data file would release
  // the server's lock on it, so the original is checked first.
  connection->state = CLOSING;
  if (inode_of(connection->socket) != connection->inode) return;
  int copy = fcntl(connection->socket, F_DUPFD_CLOEXEC, 0);
  if (inode_of(copy) == connection->inode) shutdown(copy, SHUT_RDWR);
  if (copy >= 0) close(copy);
}

// Returns whether the server can take another connection, or false if the caller has to wait and ask again.
static bool make_room(bool may_wait) {
  size_t counts[STATES], limit = client_limit() + LOCAL_SESSIONS;
  for (int is_exact = 0; is_exact <= 1; is_exact++) {
    count(counts, is_exact);
    bool has_room = counts[LOGGING_IN] < LOGINS || counts[LOGGING_IN] + counts[CLIENT] < limit + LOGINS;
    if (has_room && counts[CLOSING] <= CLOSING_MAX) return true;
    if (has_room && is_exact) return !may_wait;
  }
  struct connection *oldest = NULL;
  for (struct connection *one = connections; one < connections + length; one++) {
    if (one->state == LOGGING_IN && !one->is_local && (!oldest || one->accepted_at < oldest->accepted_at)) oldest = one;
  }
  if (oldest == NULL || is_unreliable) return true;
  if (may_wait && (counts[CLOSING] > CLOSING_MAX || milliseconds() < oldest->accepted_at + LOGIN_MILLISECONDS)) return false;
  close_connection(oldest);
  return true;
}

// MARK: The steps of a connection

void note_accepted(int socket) {
  if (max_connections == NULL) return;
  int family = AF_INET;
  getsockopt(socket, SOL_SOCKET, SO_DOMAIN, &family, &(socklen_t){sizeof family});
  int64_t deadline = milliseconds() + LOGIN_MILLISECONDS;
  pthread_mutex_lock(&lock);
  while (family != AF_UNIX && !make_room(milliseconds() < deadline)) {
    pthread_mutex_unlock(&lock);
    usleep(5000);
    pthread_mutex_lock(&lock);
  }
  add((struct connection){socket, inode_of(socket), family == AF_UNIX, LOGGING_IN, milliseconds()});
  pthread_mutex_unlock(&lock);
}

void note_login_thread(int socket) {
  if (max_connections != NULL) login_inode = inode_of(socket);
}

static struct connection *own_connection(void) {
  for (size_t i = 0; i < length; i++) {
    if (connections[i].inode == login_inode) return &connections[i];
  }
  return NULL;
}

bool admit_login(bool is_cluster) {
  if (max_connections == NULL) return true;
  pthread_mutex_lock(&lock);
  is_unreliable |= login_inode == 0;
  struct connection *own = own_connection();
  bool is_admitted = true;
  if (own != NULL && own->state == LOGGING_IN) {
    size_t counts[STATES], limit = client_limit() + (own->is_local ? LOCAL_SESSIONS : 0);
    count(counts, false);
    if (!is_cluster && counts[CLIENT] >= limit) count(counts, true);
    is_admitted = is_cluster || counts[CLIENT] < limit;
    // An exact count moves the entries.
    if ((own = own_connection()) != NULL) own->state = is_cluster ? CLUSTER : is_admitted ? CLIENT : CLOSING;
  }
  pthread_mutex_unlock(&lock);
  return is_admitted;
}
