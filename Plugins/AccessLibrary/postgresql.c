// Gives the members of rds_superuser their privileges in the PostgreSQL servers of a managed cluster. This file has the
// hooks that dispatch statements, and the means to run them as the superuser. MasterUser.md describes the design.
//
// The library is preloaded, and serves several major versions without their headers. On a version that is not in
// `layouts`, no hook is installed.
#include "postgresql.h"

static const struct layout layouts[] = {
  {15, 112, 45, 334, 335, 346, 348, 349, 286, 287, 297, 288, 250, 296, 265, 259, 281, 249},
  {16, 120, 45, 147, 148, 242, 244, 245, 166, 167, 168, 169, 136, 216, 196, 180, 139, 133},
  {17, 120, 45, 163, 164, 258, 260, 261, 182, 183, 184, 185, 152, 232, 212, 196, 155, 149},
  {18, 144, 47, 166, 167, 261, 263, 264, 185, 186, 187, 188, 155, 235, 215, 199, 158, 152},
};
const struct layout *master_layout;

// The SQLSTATE 42501, with six bits for each character.
enum { INSUFFICIENT_PRIVILEGE = 4 | 2 << 6 | 5 << 12 | 0 << 18 | 1 << 24 };

typedef void utility_function(void *plan, const char *text, bool is_read_only, int context, void *, void *, void *, void *);
SERVER utility_function standard_ProcessUtility, *ProcessUtility_hook;
SERVER void (*ClientAuthentication_hook)(int *port, int status);
SERVER bool has_privs_of_role(uint32_t, uint32_t);
SERVER int NewGUCNestLevel(void), SPI_connect(void), SPI_finish(void), SPI_execute(const char *, bool is_read_only, long rows);
SERVER int set_config_option(const char *, const char *, int context, int source, int action, bool applies, int, bool);
SERVER struct { void *columns, **rows; uint64_t count; } *SPI_tuptable;
SERVER const char *SPI_getvalue(void *row, void *columns, int column);
SERVER void *SPI_palloc(size_t), *copyObjectImpl(const void *);
SERVER void AtEOXact_GUC(bool commits, int level);
SERVER bool errstart(int level, const char *domain);
SERVER int errcode(int), errmsg_internal(const char *, ...), errhint(const char *, ...);
SERVER void errfinish(const char *file, int line, const char *function);
SERVER void DefineCustomStringVariable(
  const char *name, const char *summary, const char *details, char **value, const char *initial, int context, int flags,
  void *check, void *assign, void *show);

static utility_function *next_utility;
static void (*next_authenticated)(int *, int);

void raise_message(int level, const char *message, const char *hint) {
  if (!errstart(level, NULL)) return;
  if (level >= ERROR) errcode(INSUFFICIENT_PRIVILEGE);
  errmsg_internal("%s", message);
  errhint("%s", hint);
  errfinish(__FILE__, __LINE__, __func__);
}

bool is_master(uint32_t user) {
  uint32_t group = get_role_oid("rds_superuser", true);
  return group != 0 && !superuser_arg(user) && has_privs_of_role(user, group);
}

// MARK: The library's own statements

static const char *execute(const char *sql, bool is_query) {
  enum { UNTIL_END_OF_LEVEL = 2 };
  uint32_t user;
  int context, level = NewGUCNestLevel();
  GetUserIdAndSecContext(&user, &context);
  SetUserIdAndSecContext(SUPERUSER, context | LOCAL_USER_CHANGE | ELEVATED | OWN_STATEMENT);
  set_config_option("search_path", "pg_catalog, pg_temp", BY_SUPERUSER, FROM_SESSION, UNTIL_END_OF_LEVEL, true, 0, false);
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

static void *statement_of(void *plan) { return *(void **)((char *)plan + master_layout->statement_offset); }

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

void run_call(const struct call *call, int flags) {
  void *const *rest = call->rest;
  // The flag keeps a user's code from changing the role. ALTER ROLE SET runs no such code, and with the flag, the server
  // would refuse to store the setting `role`.
  if (*(int *)call->statement != master_layout->set_for_role) flags |= LOCAL_USER_CHANGE;
  if (flags & ELEVATED) SetUserIdAndSecContext(SUPERUSER, call->context | flags);
  next_utility(call->plan, call->text, call->is_read_only, call->kind, rest[0], rest[1], rest[2], rest[3]);
  if (flags & ELEVATED) SetUserIdAndSecContext(call->user, call->context);
}

// MARK: The hooks

static void process(void *plan, const char *text, bool is_read_only, int kind, void *a, void *b, void *c, void *d) {
  struct call call = {plan, text, is_read_only, kind, {a, b, c, d}, statement_of(plan)};
  GetUserIdAndSecContext(&call.user, &call.context);
  if (call.context & OWN_STATEMENT || !(process_object_statement(&call) || process_role_statement(&call))) run_call(&call, 0);
}

// `port` points to the server's struct Port, whose first field is the socket.
static void authenticated(int *port, int status) {
  static char *extensions, *is_logical;
  if (next_authenticated) next_authenticated(port, status);
  guard_connection(*port);
  DefineCustomStringVariable(
    "rds.extensions", "The extensions that rds_superuser can create besides the trusted ones.", NULL, &extensions,
    strdup(creatable_extensions()), 0, 0, NULL, NULL, NULL);
  DefineCustomStringVariable(
    "rds.logical_replication", "Whether logical decoding is enabled.", NULL, &is_logical,
    strcmp(GetConfigOption("wal_level", false, false), "logical") == 0 ? "on" : "off", 0, 0, NULL, NULL, NULL);
}

__attribute__((constructor)) static void install_hooks(void) {
  const char *version = getenv("BOREALIS_POSTGRESQL_VERSION");
  if (version == NULL || &ProcessUtility_hook == NULL) return;
  for (size_t i = 0; i < sizeof layouts / sizeof *layouts; i++) {
    if (layouts[i].version == atoi(version)) master_layout = &layouts[i];
  }
  if (master_layout == NULL) return;
  next_utility = ProcessUtility_hook ? ProcessUtility_hook : standard_ProcessUtility;
  ProcessUtility_hook = process;
  next_authenticated = ClientAuthentication_hook;
  ClientAuthentication_hook = authenticated;
  install_guards();
}
