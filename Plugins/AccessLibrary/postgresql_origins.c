// Lets the members of rds_superuser read and advance replication origins on version 13. Its functions check for a superuser
// themselves, whereas later versions rely on the privileges that the cluster grants.
#include "session.h"

#include <dlfcn.h>

SERVER void GetUserIdAndSecContext(uint32_t *, int *), SetUserIdAndSecContext(uint32_t, int);
// This file cannot include postgresql.h, which has another `struct call`.
enum { BOOTSTRAP_SUPERUSER = 10 };

// The arguments have already been computed, so no code of a user runs. After an error, the abort restores the user.
static uintptr_t call_elevated(const char *name, struct call *call) {
  uint32_t user;
  int context;
  GetUserIdAndSecContext(&user, &context);
  if (is_master(user)) SetUserIdAndSecContext(BOOTSTRAP_SUPERUSER, context);
  uintptr_t result = ((sql_function *)dlsym(RTLD_DEFAULT, name))(call);
  SetUserIdAndSecContext(user, context);
  return result;
}

static uintptr_t status(struct call *call) { return call_elevated("pg_show_replication_origin_status", call); }
static uintptr_t progress(struct call *call) { return call_elevated("pg_replication_origin_progress", call); }
static uintptr_t advance(struct call *call) { return call_elevated("pg_replication_origin_advance", call); }

void install_origin_functions(void) {
  replace_builtin("pg_show_replication_origin_status", status);
  replace_builtin("pg_replication_origin_progress", progress);
  replace_builtin("pg_replication_origin_advance", advance);
}
