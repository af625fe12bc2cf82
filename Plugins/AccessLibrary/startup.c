// Starts the library in a PostgreSQL server. Hooks.md describes how it coexists with the server's modules.
//
// The library is loaded before all modules, but must not set a hook then. Citus refuses to load if it finds one, and any
// module could replace one without calling it. The library therefore starts when the postmaster first forks.
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "layout.h"
#include "startup.h"

// The symbols are weak, because MySQL loads this library too.
#define SERVER extern __attribute__((weak))
SERVER pid_t PostmasterPid;
SERVER void *ProcGlobal, on_shmem_exit(void (*)(int, uintptr_t), uintptr_t);
SERVER const char *GetConfigOption(const char *, bool is_optional, bool is_restricted);

static bool is_managed, has_started, is_memory_known;

// The postmaster replaces its shared memory after a crash of a backend.
static void memory_ends(int code, uintptr_t unused) { is_memory_known = false; }

static void start(void) {
  if (!is_managed) layout = find_layout(atoi(GetConfigOption("server_version_num", false, false)) / 10000);
  if (layout && layout->version >= 15) install_same_password();
  if (is_managed) install_master_user();
  has_started = true;
}

static void will_fork(void) {
  // The shared memory, which ProcGlobal points to, is created after the modules have been loaded.
  if (is_memory_known || PostmasterPid != getpid() || ProcGlobal == NULL) return;
  is_memory_known = true;
  on_shmem_exit(memory_ends, 0);
  if (!has_started) start();
  if (layout && layout->version >= 15) install_reports();
}

static void did_fork(void) {
  if (is_managed && has_started) note_audited_classes();
}

__attribute__((constructor)) static void await_startup(void) {
  if (&PostmasterPid == NULL) return;
  const char *version = getenv("BOREALIS_POSTGRESQL_VERSION");
  is_managed = version != NULL;
  if (is_managed && (layout = find_layout(atoi(version))) == NULL) {
    fprintf(
      stderr, "FATAL:  borealis_access.so does not support PostgreSQL %s, so it could not restrict the master user; "
              "install the library of the same release as the program\n", version);
    _exit(1);
  }
  pthread_atfork(will_fork, NULL, did_fork);
}
