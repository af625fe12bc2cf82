// Ends the background workers of extensions at their login, if the server has started with borealis.scheduled_jobs = off.
//
// The server's own workers, such as those of parallel queries and subscriptions, are not affected. This code depends on
// no layout that differs between the supported versions.
#include "postgresql.h"

#include <pthread.h>

SERVER pid_t PostmasterPid;
SERVER void *ProcGlobal, proc_exit(int);
SERVER void RegisterXactCallback(void (*)(int event, void *), void *);
SERVER const struct worker *MyBgworkerEntry;

// The first transaction of a process logs it in. Before its commit, no SQL has run.
static void transaction_ends(int event, void *unused) {
  // The postmaster does not restart a worker that has exited with 0.
  if (event == BEFORE_COMMIT && MyBgworkerEntry && strcmp(MyBgworkerEntry->library, "postgres") != 0) proc_exit(0);
}

// The postmaster reads the parameter, so that no setting of a role or a database counts. Its children inherit the callback.
static void will_fork(void) {
  static bool has_started;
  if (has_started || PostmasterPid != getpid() || ProcGlobal == NULL) return;
  has_started = true;
  const char *value = GetConfigOption("borealis.scheduled_jobs", true, false);
  if (value && *value && strcasecmp(value, "on") != 0) RegisterXactCallback(transaction_ends, NULL);
}

__attribute__((constructor)) static void await_jobs(void) {
  if (&PostmasterPid != NULL) pthread_atfork(will_fork, NULL, NULL);
}
