// Makes the process ID that the proxy gives to a client work in pg_cancel_backend, pg_terminate_backend and
// notifications. Those IDs are larger than any ID of a real process.
//
// A request is stored in the client's entry in shared memory, and the process that has last served the client gets
// SIGWINCH. That process acts only if it still works for the client, and any other process ignores the signal.
#include "session.h"

#include <errno.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

SERVER sql_function pg_cancel_backend, pg_terminate_backend, pg_notify;
SERVER uint32_t GetUserId(void), GetAuthenticatedUserId(void), MyDatabaseId;
SERVER bool superuser_arg(uint32_t), has_privs_of_role(uint32_t, uint32_t);
SERVER void on_proc_exit(void (*)(int, uintptr_t), uintptr_t), ProcessInterrupts(void);
SERVER volatile sig_atomic_t InterruptPending;

enum { REAL_ID_MAX = 1 << 22, BUCKETS = 4096, BUCKET_SIZE = 16, NOTIFICATIONS = 1 << 14 };

struct client {
  // The ID and, in the upper half, the role. Any user can act as a proxy, and so can claim any ID for its own role.
  _Atomic uint64_t key;
  // A hash of the last list of sequences that this server has reported for the client.
  _Atomic uint64_t sequences;
  _Atomic uint32_t process, served_at;
  // A request is stored as the client's ID, so that it does not apply to the next client with this entry.
  _Atomic uint32_t canceled, terminated;
};
static struct {
  uint64_t seed;
  struct client clients[BUCKETS][BUCKET_SIZE];
  // The senders of recent notifications, each with a hash of its process, channel and payload in the upper half.
  _Atomic uint64_t senders[NOTIFICATIONS];
} *shared;

static struct client *volatile own;
static volatile uint32_t own_id;

// MARK: The client of this process

static void release(struct client *client) {
  uint32_t process = MyProcPid;
  if (client) atomic_compare_exchange_strong(&client->process, &process, 0);
}

static void leave(int code, uintptr_t unused) { release(own); }

static void handle_request(int signal) {
  struct client *client = own;
  if (client == NULL) return;
  int error = errno;
  if (client->terminated == own_id) {
    // The proxy may already have sent the statement of another client to an unoccupied connection.
    if (is_occupied()) raise(SIGTERM);
    else release(client);
  } else if (atomic_exchange(&client->canceled, 0) == own_id && is_occupied()) {
    raise(SIGINT);
  }
  errno = error;
}

void begin_clients(void) {
  sigaction(SIGWINCH, &(struct sigaction){.sa_handler = handle_request, .sa_flags = SA_RESTART}, NULL);
  on_proc_exit(leave, 0);
}

// Returns the entry with a key, for which it may replace the oldest one without a process, or null if there is none.
static struct client *claim(uint64_t key) {
  struct client *bucket = shared->clients[(uint32_t)key % BUCKETS];
  while (true) {
    struct client *oldest = NULL;
    for (struct client *one = bucket; one < bucket + BUCKET_SIZE; one++) {
      if (one->key == key) return one;
      if (one->process == 0 && (oldest == NULL || one->served_at < oldest->served_at)) oldest = one;
    }
    uint32_t none = 0;
    if (oldest == NULL) return NULL;
    if (!atomic_compare_exchange_strong(&oldest->process, &none, MyProcPid)) continue;
    oldest->sequences = oldest->terminated = 0;
    oldest->key = key;
    return oldest;
  }
}

void serve_client(uint32_t id) {
  release(own);
  own = NULL;
  own_id = id;
  struct client *client = claim((uint64_t)GetAuthenticatedUserId() << 32 | id);
  if (client == NULL) return;
  client->canceled = 0;
  client->served_at = (uint32_t)time(NULL);
  client->process = MyProcPid;
  own = client;
  check_client();
}

// Ends the session of a client that was terminated between two transactions.
void check_client(void) {
  if (own == NULL) return;
  if (own->terminated == own_id) raise_error(LEVEL_FATAL, "57P01", "terminating connection due to administrator command");
  if (own->process != (uint32_t)MyProcPid) drop_cached_values();
}

static uint64_t hash_sequences(const struct bytes *list) {
  return hash_bytes_extended(list->data, list->length, shared->seed + MyDatabaseId);
}

void note_sequences(const struct bytes *list) {
  if (own) own->sequences = hash_sequences(list);
}

// After a crash or a failover, a sequence can return values again that a client has cached. The result is then false.
bool are_latest_sequences(const struct bytes *list) { return own && own->sequences == hash_sequences(list); }

// MARK: Canceling and terminating

static bool may_signal(uint32_t role) {
  if (superuser_arg(role)) return superuser();
  return has_privs_of_role(GetUserId(), role) || has_privs_of_role(GetUserId(), SIGNALING_ROLE);
}

static uintptr_t signal_client(struct call *call, bool terminates) {
  int32_t id = (int32_t)call->arguments[0].value;
  int64_t milliseconds = terminates ? (int64_t)call->arguments[1].value : 0;
  bool is_known = false;
  struct client *signaled = NULL;
  for (int i = 0; shared && id > REAL_ID_MAX && milliseconds >= 0 && i < BUCKET_SIZE; i++) {
    struct client *one = &shared->clients[id % BUCKETS][i];
    uint64_t key = one->key;
    if ((int32_t)key != id) continue;
    is_known = true;
    if (!may_signal(key >> 32)) continue;
    *(terminates ? &one->terminated : &one->canceled) = id;
    int process = one->process;
    if (process != 0) kill(process, SIGWINCH);
    signaled = one;
  }
  if (!is_known) return (terminates ? pg_terminate_backend : pg_cancel_backend)(call);
  if (signaled == NULL) {
    const char *message = terminates ? "permission denied to terminate process" : "permission denied to cancel query";
    raise_error(LEVEL_ERROR, "42501", message);
  }
  for (int64_t waited = 0; milliseconds > 0 && (int32_t)signaled->key == id && signaled->process != 0; waited += 10) {
    if (waited >= milliseconds) return false;
    if (InterruptPending) ProcessInterrupts();
    usleep(10000);
  }
  return true;
}

static uintptr_t cancel(struct call *call) { return signal_client(call, false); }
static uintptr_t terminate(struct call *call) { return signal_client(call, true); }

// MARK: Notifications

static uint64_t hash_notification(uint32_t process, const char *channel, const char *payload) {
  uint64_t seed = hash_bytes_extended(channel, (int)strlen(channel), shared->seed + process);
  return hash_bytes_extended(payload, (int)strlen(payload), seed);
}

void note_notification(const char *channel, const char *payload) {
  uint64_t hash = hash_notification(MyProcPid, channel, payload);
  if (own_id) shared->senders[hash % NOTIFICATIONS] = hash >> 32 << 32 | own_id;
}

uint32_t sender_of_notification(uint32_t process, const char *channel, const char *payload) {
  // A listener is pinned, so all notifications from this process are its own.
  if (process == (uint32_t)MyProcPid) return own_id;
  uint64_t hash = hash_notification(process, channel, payload), sender = shared->senders[hash % NOTIFICATIONS];
  return sender >> 32 == hash >> 32 ? (uint32_t)sender : process;
}

static uintptr_t notify(struct call *call) {
  uintptr_t result = pg_notify(call);
  if (own_id == 0 || call->arguments[0].is_null) return result;
  const char *payload = call->arguments[1].is_null ? "" : text_to_cstring(call->arguments[1].value);
  note_notification(text_to_cstring(call->arguments[0].value), payload);
  return result;
}

// Runs in the postmaster, at its start and after each crash. The pages use no memory until there is a proxy.
bool install_clients(void) {
  if (shared) munmap(shared, sizeof *shared);
  shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (shared == MAP_FAILED) shared = NULL;
  return shared && getrandom(&shared->seed, sizeof shared->seed, 0) > 0 && replace_builtin("pg_cancel_backend", cancel)
    && replace_builtin("pg_terminate_backend", terminate) && replace_builtin("pg_notify", notify);
}
