// Admits only superusers and the master user to the databases whose indexes have not been rebuilt for a new version of
// glibc, and tells other clients why. PostgreSQL.md describes the design.
//
// BOREALIS_RESTRICTED_DATABASES names a file whose first line is the reason, and whose other lines are the OIDs of the
// databases. Borealis replaces the file while the server runs. This code depends on no layout of the server's
// structures, so it works with every supported version.
#include "postgresql.h"

#include <pthread.h>

SERVER pid_t PostmasterPid;
SERVER void *MyProcPort;
// The first field of a background worker's entry is its name.
SERVER const char *MyBgworkerEntry;
SERVER uint32_t MyDatabaseId, GetSessionUserId(void);
SERVER bool errstart(int level, const char *domain);
SERVER int errcode(int), errmsg_internal(const char *, ...);
SERVER void errfinish(const char *file, int line, const char *function);
SERVER void RegisterXactCallback(void (*)(int event, void *), void *);

static const char *path;

// Returns whether the file lists this session's database, or cannot be read.
static bool is_restricted(char *reason, int size) {
  FILE *file = fopen(path, "re");
  if (file == NULL) return true;
  bool is_listed = fgets(reason, size, file) == NULL;
  reason[strcspn(reason, "\n")] = 0;
  for (unsigned database; !is_listed && fscanf(file, "%u", &database) == 1;) is_listed = database == MyDatabaseId;
  fclose(file);
  return is_listed;
}

static bool is_administrator(void) { return superuser_arg(GetSessionUserId()) || is_master(GetSessionUserId()); }

// Subscriptions and scheduled jobs must wait regardless of their owner. A parallel worker serves a session that was admitted,
// and a launcher only starts other workers.
static bool is_job(void) {
  return MyBgworkerEntry && !strstr(MyBgworkerEntry, "parallel worker") && !strstr(MyBgworkerEntry, "launcher");
}

// The first transaction of a process logs it in. Before its commit, the database is known, and no user's SQL has run.
static void transaction_ends(int event, void *unused) {
  // The SQLSTATE 55000, with six bits for each character. The proxy would make clients wait after one of class 57.
  enum { NOT_IN_PREREQUISITE_STATE = 5 | 5 << 6 };
  static bool has_started;
  if (event != BEFORE_COMMIT || has_started) return;
  has_started = true;
  char reason[1024] = "the list of restricted databases cannot be read; restart the instance";
  if (MyDatabaseId == 0 || !(MyProcPort || is_job()) || !is_restricted(reason, sizeof reason)) return;
  // An error during the login is fatal. In version 13, the number of this level means FATAL itself.
  if (!errstart(MyProcPort && is_administrator() ? LEVEL_NOTICE : LEVEL_ERROR, NULL)) return;
  errcode(NOT_IN_PREREQUISITE_STATE);
  errmsg_internal("%s", reason);
  errfinish(__FILE__, __LINE__, __func__);
}

// The children of the postmaster inherit the callback.
static void will_fork(void) {
  static bool is_registered;
  if (is_registered || PostmasterPid != getpid()) return;
  is_registered = true;
  RegisterXactCallback(transaction_ends, NULL);
}

__attribute__((constructor)) static void install_restriction(void) {
  path = getenv("BOREALIS_RESTRICTED_DATABASES");
  if (path == NULL || &PostmasterPid == NULL) return;
  // The server overwrites its environment with the titles of its processes.
  path = strdup(path);
  pthread_atfork(will_fork, NULL, NULL);
}
