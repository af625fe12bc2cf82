// A PostgreSQL module that uses the server's hooks in the way that the variable MODULE names. library_hooks.py loads it.
#include "postgres.h"
// The headers of these libraries may not be installed.
#undef ENABLE_GSS
#undef USE_OPENSSL

#include <sys/mman.h>
#include <unistd.h>

#include "catalog/objectaccess.h"
#include "executor/executor.h"
#include "libpq/auth.h"
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "optimizer/planner.h"
#include "parser/analyze.h"
#include "storage/ipc.h"
#include "tcop/utility.h"
#include "utils/fmgrtab.h"

PG_MODULE_MAGIC;

static void **const hooks[] = {
  (void **)&ProcessUtility_hook, (void **)&planner_hook, (void **)&ExecutorStart_hook, (void **)&ExecutorCheckPerms_hook,
  (void **)&post_parse_analyze_hook, (void **)&object_access_hook, (void **)&needs_fmgr_hook, (void **)&fmgr_hook,
  (void **)&ClientAuthentication_hook, (void **)&emit_log_hook, (void **)&shmem_startup_hook,
#if PG_VERSION_NUM >= 150000
  (void **)&shmem_request_hook,
#endif
};

// Calling this function loads the module.
PG_FUNCTION_INFO_V1(load_module);
Datum load_module(PG_FUNCTION_ARGS) { PG_RETURN_INT32(1); }

// MARK: A module that wants all calls of functions, and keeps its own value for each, as plpgsql_check does

static fmgr_hook_type next_call;

static bool needs_call(Oid function) { return true; }

static void call(FmgrHookEventType event, FmgrInfo *function, Datum *state) {
  static Datum inner;
  if (*state != 0 && *state != (Datum)&inner) elog(ERROR, "the state belongs to another module");
  if (event == FHET_START) *state = (Datum)&inner;
  // For a call that began before the module was loaded, plpgsql_check passes on an invalid address.
  if (next_call) next_call(event, function, *state ? &inner : (Datum *)sizeof(Datum));
}

// MARK: A module that reports logins and top-level statements, which pgaudit expects only once

static ProcessUtility_hook_type next_utility;
static ClientAuthentication_hook_type next_login;

#if PG_VERSION_NUM < 140000
#define READ_ONLY(...)
#else
#define READ_ONLY(...) __VA_ARGS__,
#endif
static void audit(
  PlannedStmt *plan, const char *text, READ_ONLY(bool is_read_only) ProcessUtilityContext context, ParamListInfo parameters,
  QueryEnvironment *environment, DestReceiver *destination, QueryCompletion *completion) {
  if (context == PROCESS_UTILITY_TOPLEVEL) elog(LOG, "%s", text);
  next_utility(plan, text, READ_ONLY(is_read_only) context, parameters, environment, destination, completion);
}

static void audit_login(Port *port, int status) {
  elog(LOG, "the module has seen the login of %s", port->user_name);
  if (next_login) next_login(port, status);
}

// MARK: A module that doubles each notice on its way to the client

static const PQcommMethods *next_output;

static int put(char type, const char *body, size_t length) {
  if (type == 'N') next_output->putmessage(type, body, length);
  return next_output->putmessage(type, body, length);
}

// MARK: The table of built-in functions

static void protect_builtins(int protection) {
  uintptr_t start = (uintptr_t)fmgr_builtins & -(uintptr_t)getpagesize();
  if (mprotect((void *)start, (uintptr_t)(fmgr_builtins + fmgr_nbuiltins) - start, protection) != 0) elog(ERROR, "%m");
}

static void replace_builtin(const char *name, PGFunction function) {
  protect_builtins(PROT_READ | PROT_WRITE);
  for (int i = 0; i < fmgr_nbuiltins; i++) {
    if (strcmp(fmgr_builtins[i].funcName, name) == 0) *(volatile PGFunction *)&fmgr_builtins[i].func = function;
  }
  protect_builtins(PROT_READ);
}

static bool is(const char *behavior) { return strcmp(getenv("MODULE"), behavior) == 0; }

void _PG_init(void) {
  for (size_t i = 0; i < lengthof(hooks); i++) {
    if (is("first") && *hooks[i]) elog(ERROR, "the module has to be loaded first, as Citus does");
    // To the earlier hooks, this is the same as a hook that does not call them.
    if (is("replacing")) *hooks[i] = NULL;
  }
  if (is("calls")) needs_fmgr_hook = needs_call, next_call = fmgr_hook, fmgr_hook = call;
  if (is("audit")) {
    next_utility = ProcessUtility_hook ? ProcessUtility_hook : standard_ProcessUtility, ProcessUtility_hook = audit;
    next_login = ClientAuthentication_hook, ClientAuthentication_hook = audit_login;
  }
  if (is("output")) {
    static PQcommMethods output;
    next_output = PqCommMethods, output = *next_output, output.putmessage = put, PqCommMethods = &output;
  }
  if (is("writable")) protect_builtins(PROT_READ | PROT_WRITE);
  if (is("executable")) protect_builtins(PROT_READ | PROT_EXEC);
  if (is("builtin")) replace_builtin("pg_cancel_backend", load_module);
}
