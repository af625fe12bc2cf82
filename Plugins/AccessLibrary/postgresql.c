// Gives the members of rds_superuser their privileges in the PostgreSQL servers of a managed cluster. This file has the
// hooks that dispatch statements, and the means to run them as the superuser. MasterUser.md describes the design.
#include "postgresql.h"

// The SQLSTATE 42501, with six bits for each character.
enum { INSUFFICIENT_PRIVILEGE = 4 | 2 << 6 | 5 << 12 | 0 << 18 | 1 << 24 };

// Version 13 lacks the argument `is_read_only`.
typedef void old_utility_function(void *plan, const char *text, int context, void *, void *, void *, void *);
SERVER utility_function standard_ProcessUtility, *ProcessUtility_hook;
SERVER void (*ClientAuthentication_hook)(int *port, int status);
SERVER bool has_privs_of_role(uint32_t, uint32_t);
SERVER int SPI_connect(void), SPI_finish(void), SPI_execute(const char *, bool is_read_only, long rows);
SERVER int set_config_option(const char *, const char *, int context, int source, int action, bool applies, int, bool);
SERVER struct rows *SPI_tuptable;
SERVER const char *SPI_getvalue(void *row, void *columns, int column);
SERVER void *SPI_palloc(size_t), *copyObjectImpl(const void *);
SERVER bool errstart(int level, const char *domain);
SERVER int errcode(int), errmsg_internal(const char *, ...), errhint(const char *, ...);
SERVER void errfinish(const char *file, int line, const char *function);
SERVER void DefineCustomStringVariable(
  const char *name, const char *summary, const char *details, char **value, const char *initial, int context, int flags,
  void *check, void *assign, void *show);

static utility_function *next_utility;
static void (*next_authenticated)(int *, int);

void raise_message(int level, const char *message, const char *hint) {
  if (!errstart(level < LEVEL_ERROR ? level : level - LEVEL_ERROR + layout->error_level, NULL)) return;
  if (level >= LEVEL_ERROR) errcode(INSUFFICIENT_PRIVILEGE);
  errmsg_internal("%s", message);
  errhint("%s", hint);
  errfinish(__FILE__, __LINE__, __func__);
}

bool is_master(uint32_t user) {
  uint32_t group = get_role_oid("rds_superuser", true);
  return group != 0 && !superuser_arg(user) && has_privs_of_role(user, group);
}

// MARK: The library's own statements

int set_temporarily(const char *name, const char *value) {
  int level = NewGUCNestLevel();
  set_config_option(name, value, BY_SUPERUSER, SOURCE_SESSION, UNTIL_END_OF_LEVEL, true, 0, false);
  return level;
}

static const char *execute(const char *sql, bool is_query) {
  uint32_t user;
  int context;
  GetUserIdAndSecContext(&user, &context);
  SetUserIdAndSecContext(SUPERUSER, context | LOCAL_USER_CHANGE | ELEVATED | OWN_STATEMENT);
  int level = set_temporarily("search_path", "pg_catalog, pg_temp");
  CommandCounterIncrement();
  PushActiveSnapshot(GetLatestSnapshot());
  SPI_connect();
  SPI_execute(sql, is_query, 0);
  const char *value = is_query && SPI_tuptable->count ? SPI_getvalue(SPI_tuptable->rows[0], SPI_tuptable->columns, 1) : NULL;
  if (value) value = strcpy(SPI_palloc(strlen(value) + 1), value);
  SPI_finish();
  PopActiveSnapshot();
  AtEOXact_GUC(false, level);
  SetUserIdAndSecContext(user, context);
  return value;
}

const char *first_value(const char *query) { return execute(query, true); }

void run_as_superuser(const char *sql) { execute(sql, false); }

void run_generated(const char *query) {
  const char *statements = first_value(psprintf("SELECT string_agg(one, ';') FROM (%s) AS generated (one)", query));
  if (statements) run_as_superuser(statements);
}

// MARK: The statements of users

void *editable_statement(struct call *call) {
  call->plan = copyObjectImpl(call->plan);
  return call->statement = statement_of(call->plan);
}

struct option *find_option(const struct list *options, const char *name) {
  for (int i = 0; i < length(options); i++) {
    struct option *option = options->items[i];
    if (strcmp(option->name, name) == 0) return option;
  }
  return NULL;
}

void run_call(struct call *call, int flags) {
  void *const *rest = call->rest;
  // The flag keeps a user's code from changing the role. ALTER ROLE SET runs no such code, and with the flag, the server
  // would refuse to store the setting `role`.
  if (*(int *)call->statement != layout->set_for_role) flags |= LOCAL_USER_CHANGE;
  if (flags & ELEVATED) SetUserIdAndSecContext(SUPERUSER, call->context | flags);
  if (layout->version == 13) {
    ((old_utility_function *)(void *)next_utility)(call->plan, call->text, call->kind, rest[0], rest[1], rest[2], rest[3]);
  } else {
    next_utility(call->plan, call->text, call->is_read_only, call->kind, rest[0], rest[1], rest[2], rest[3]);
  }
  // pgaudit raises an error if it sees one statement twice at the top level.
  call->kind = NESTED_STATEMENT;
  if (flags & ELEVATED) SetUserIdAndSecContext(call->user, call->context);
}

// MARK: The hooks

static void process(void *plan, const char *text, bool is_read_only, int kind, void *a, void *b, void *c, void *d) {
  struct call call = {plan, text, is_read_only, kind, {a, b, c, d}, statement_of(plan)};
  drop_script_privileges();
  GetUserIdAndSecContext(&call.user, &call.context);
  bool has_run = !(call.context & OWN_STATEMENT)
    && (process_object_statement(&call) || process_subscription_statement(&call) || process_role_statement(&call));
  if (!has_run) run_call(&call, 0);
}

static void process_old(void *plan, const char *text, int kind, void *a, void *b, void *c, void *d) {
  process(plan, text, false, kind, a, b, c, d);
}

void install_dispatcher(void) {
  next_utility = ProcessUtility_hook ? ProcessUtility_hook : standard_ProcessUtility;
  ProcessUtility_hook = layout->version == 13 ? (void *)process_old : (void *)process;
}

// `port` points to the server's struct Port, whose first field is the socket.
static void authenticated(int *port, int status) {
  static char *extensions, *is_logical;
  if (next_authenticated) next_authenticated(port, status);
  guard_connection(*port);
  // This precedes the client's options and the settings of its role. Context 2 admits only the configuration file.
  DefineCustomStringVariable(
    "borealis.allowed_extensions", "The further extensions that the operator allows.", NULL, &allowed_extensions, "", 2, 0,
    NULL, NULL, NULL);
  DefineCustomStringVariable(
    "rds.extensions", "The extensions that rds_superuser can create besides the trusted ones.", NULL, &extensions,
    strdup(creatable_extensions()), 0, 0, NULL, NULL, NULL);
  DefineCustomStringVariable(
    "rds.logical_replication", "Whether logical decoding is enabled.", NULL, &is_logical,
    strcmp(GetConfigOption("wal_level", false, false), "logical") == 0 ? "on" : "off", 0, 0, NULL, NULL, NULL);
}

void install_master_user(void) {
  next_authenticated = ClientAuthentication_hook;
  ClientAuthentication_hook = authenticated;
  install_guards();
  if (layout->version == 13) install_origin_functions();
}
