// What the members of rds_superuser may do in the PostgreSQL servers of a managed cluster, beyond their SQL privileges:
//
// - They create and update the extensions in `extensions`, and create publications FOR ALL TABLES.
// - They create subscriptions on version 15. Later versions have the role pg_create_subscription for that.
// - Members of rds_replication get the attribute REPLICATION, which a role cannot inherit.
//
// Such a statement runs as the superuser, and the new object is then given to the user. The library also defines the
// setting rds.extensions, by which drivers recognize Aurora.
//
// The library is preloaded, and serves several major versions without their headers. The values in `layouts` are part
// of the binary interface of a major version. On any other version, this file has no effect.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

// None of these extensions lets its users read a file or run a program. Trusted extensions need no entry.
static const char extensions[] =
  "amcheck, bloom, dblink, earthdistance, hypopg, pg_buffercache, pg_freespacemap, pg_prewarm, pg_stat_statements, "
  "pg_visibility, pgaudit, pgrowlocks, pgstattuple, postgis, postgis_topology, postgres_fdw, sslinfo, vector, ";

static const struct layout {
  int version;
  // The offset of PlannedStmt.utilityStmt, and the number of the system cache PROCOID.
  int statement_offset, function_cache;
  // The node tags of the statements.
  int create_extension, update_extension, create_publication, create_subscription, alter_subscription;
} layouts[] = {
  {15, 112, 45, 334, 335, 346, 348, 349},
  {16, 120, 45, 147, 148, 242, 244, 245},
  {17, 120, 45, 163, 164, 258, 260, 261},
  {18, 144, 47, 166, 167, 261, 263, 264},
}, *layout;

// The first fields of the parse nodes of those statements.
struct statement { int tag; const char *name; };
struct create_publication { int tag; const char *name; void *options, *tables; bool is_for_all_tables; };
struct create_subscription { int tag; const char *name, *connection; };
struct alter_subscription { int tag, kind; const char *name, *connection; };
// PQconninfoOption of libpq.
struct connection_option { const char *keyword, *variable, *compiled, *value, *label, *display; int size; };

enum { SUPERUSER = 10, FIRST_USER_OID = 16384, LOCAL_USER_CHANGE = 1, FUNCTION_OWNER = 4, ERROR = 21, FATAL = 22 };
// The SQLSTATE 42501, with six bits for each character.
enum { INSUFFICIENT_PRIVILEGE = 4 | 2 << 6 | 5 << 12 | 0 << 18 | 1 << 24 };

typedef void utility_function(void *plan, const char *text, bool is_read_only, int context, void *, void *, void *, void *);
// The symbols are weak, because MySQL loads this library too.
#define SERVER extern __attribute__((weak))
SERVER utility_function standard_ProcessUtility, *ProcessUtility_hook;
SERVER void (*ClientAuthentication_hook)(int *port, int status);
SERVER bool (*needs_fmgr_hook)(uint32_t function), XactReadOnly;
SERVER void GetUserIdAndSecContext(uint32_t *, int *), SetUserIdAndSecContext(uint32_t, int);
SERVER bool superuser(void), superuser_arg(uint32_t), has_privs_of_role(uint32_t, uint32_t);
SERVER uint32_t get_role_oid(const char *, bool is_optional);
SERVER int CreateCommandTag(void *), NewGUCNestLevel(void), SPI_connect(void), SPI_finish(void);
SERVER int SPI_execute(const char *, bool is_read_only, long rows);
SERVER const char *GetCommandTagName(int), *quote_literal_cstr(const char *), *psprintf(const char *, ...);
SERVER const char *format_procedure(uint32_t);
SERVER void AtEOXact_GUC(bool commits, int level), load_file(const char *, bool), ReleaseSysCache(void *);
SERVER void *SearchSysCache1(int cache, uintptr_t key);
SERVER uintptr_t SysCacheGetAttr(int cache, void *row, int16_t column, bool *is_null);
SERVER bool errstart(int level, const char *domain);
SERVER int errcode(int), errmsg_internal(const char *, ...), errhint(const char *, ...);
SERVER void errfinish(const char *file, int line, const char *function);
SERVER void DefineCustomStringVariable(
  const char *name, const char *summary, const char *details, char **value, const char *initial, int context, int flags,
  void *check, void *assign, void *show);

// Raises an error, and so does not return. The server restores the user and the settings when the transaction aborts.
static void refuse(int level, const char *message, const char *hint) {
  errstart(level, NULL);
  errcode(INSUFFICIENT_PRIVILEGE);
  errmsg_internal("%s", message);
  errhint("%s", hint);
  errfinish(__FILE__, __LINE__, __func__);
}

static void run_as_superuser(const char *sql) {
  uint32_t user;
  int context, level = NewGUCNestLevel();
  GetUserIdAndSecContext(&user, &context);
  SetUserIdAndSecContext(SUPERUSER, context | LOCAL_USER_CHANGE);
  SPI_connect();
  SPI_execute("SET LOCAL search_path = pg_catalog, pg_temp", false, 0);
  SPI_execute(sql, false, 0);
  SPI_finish();
  AtEOXact_GUC(false, level);
  SetUserIdAndSecContext(user, context);
}

// MARK: Statements that run as the superuser

// Whether a user's statement is running as the superuser. An error leaves the flag set, so `check_function` also checks
// the current user.
static bool is_elevated;

// Refuses to call a non-superuser's function while a statement runs as the superuser. A user could otherwise gain
// privileges by defining a function with a name that an extension's script calls.
static bool check_function(uint32_t function) {
  uint32_t user;
  int context;
  GetUserIdAndSecContext(&user, &context);
  if (!is_elevated || function < FIRST_USER_OID || user != SUPERUSER || !(context & LOCAL_USER_CHANGE)) return false;
  void *row = SearchSysCache1(layout->function_cache, function);
  if (row == NULL) return false;
  bool is_null;
  uint32_t owner = (uint32_t)SysCacheGetAttr(layout->function_cache, row, FUNCTION_OWNER, &is_null);
  ReleaseSysCache(row);
  if (superuser_arg(owner)) return false;
  refuse(
    ERROR, psprintf("the statement would call %s with the privileges of a superuser", format_procedure(function)),
    "Rename that function, or create the extension in another schema.");
  return false;
}

static bool is_listed(const char *extension) {
  size_t length = strlen(extension);
  for (const char *at = extensions; *at; at = strchr(at, ',') + 2) {
    if (strcspn(at, ",") == length && strncmp(at, extension, length) == 0) return true;
  }
  return false;
}

// Refuses a connection string without a password, for which libpq could fall back on a reader's password file. That
// file has the password of the cluster's own superuser role.
static void require_password(const char *connection) {
  load_file("libpqwalreceiver", false);
  struct connection_option *(*parse)(const char *, char **) = dlsym(RTLD_DEFAULT, "PQconninfoParse");
  void (*release)(struct connection_option *) = dlsym(RTLD_DEFAULT, "PQconninfoFree");
  struct connection_option *options = parse && release ? parse(connection, NULL) : NULL;
  bool has_password = false;
  for (struct connection_option *one = options; one && one->keyword; one++) {
    if (strcmp(one->keyword, "password") == 0) has_password = one->value && *one->value;
  }
  if (options) release(options);
  if (!has_password) refuse(ERROR, "password is required", "Specify a valid connection string with a password.");
}

// Returns the SQL that makes `user` the owner of the object `name` in a catalog whose column names begin with `prefix`.
static const char *giving(const char *catalog, const char *prefix, const char *name, uint32_t user) {
  const char *database = "(SELECT oid FROM pg_database WHERE datname = current_database())";
  bool is_shared = strcmp(catalog, "pg_subscription") == 0;
  return psprintf(
    "WITH given AS (UPDATE %s SET %sowner = %u WHERE %sname = %s AND %sowner = %d AND %s = %s RETURNING tableoid, oid) "
    "INSERT INTO pg_shdepend SELECT %s, tableoid, oid, 0, 'pg_authid'::regclass, %u, 'o' FROM given",
    catalog, prefix, user, prefix, quote_literal_cstr(name), prefix, SUPERUSER, is_shared ? "subdbid" : database,
    database, is_shared ? "0" : database, user);
}

// Returns the statement that lets rds_superuser use the wrappers and the restricted functions of an extension.
static const char *granting(const char *extension) {
  return psprintf(
    "DO $$ DECLARE object text; BEGIN FOR object IN "
    "SELECT coalesce('FUNCTION ' || p.oid::regprocedure, 'FOREIGN DATA WRAPPER ' || quote_ident(fdwname)) "
    "FROM pg_extension e JOIN pg_depend ON refclassid = e.tableoid AND refobjid = e.oid AND deptype = 'e' "
    "LEFT JOIN pg_proc p ON (p.tableoid, p.oid) = (classid, objid) "
    "LEFT JOIN pg_foreign_data_wrapper w ON (w.tableoid, w.oid) = (classid, objid) "
    "WHERE extname = %s AND (fdwname IS NOT NULL OR proacl IS NOT NULL AND NOT prosecdef) "
    "LOOP EXECUTE 'GRANT ALL ON ' || object || ' TO rds_superuser WITH GRANT OPTION'; END LOOP; END $$",
    quote_literal_cstr(extension));
}

// Returns what to run after a statement that runs as the superuser, or null if the statement runs as its user.
static const char *completion(const struct statement *statement, uint32_t user) {
  int tag = statement->tag;
  bool has_subscriptions = layout->version == 15;
  if (has_subscriptions && tag == layout->alter_subscription && !superuser()) {
    const char *connection = ((const struct alter_subscription *)statement)->connection;
    if (connection) require_password(connection);
  }
  bool is_extension = (tag == layout->create_extension || tag == layout->update_extension) && is_listed(statement->name);
  // A row filter can call a user's function, so a publication that lists tables runs as its user.
  bool is_publication =
    tag == layout->create_publication && ((const struct create_publication *)statement)->is_for_all_tables;
  bool is_subscription = has_subscriptions && tag == layout->create_subscription;
  if (!is_extension && !is_publication && !is_subscription) return NULL;
  uint32_t group = get_role_oid("rds_superuser", true);
  if (group == 0 || superuser() || !has_privs_of_role(user, group)) return NULL;
  if (is_publication) return giving("pg_publication", "pub", statement->name, user);
  if (is_extension) return psprintf("%s; %s", giving("pg_extension", "ext", statement->name, user), granting(statement->name));
  require_password(((const struct create_subscription *)statement)->connection);
  return giving("pg_subscription", "sub", statement->name, user);
}

// MARK: The members of rds_replication

static bool changes_roles(void *plan) {
  const char *tag = GetCommandTagName(CreateCommandTag(plan)), *kind = strchr(tag, ' ');
  // A superuser's statements other than GRANT are excluded. `set_replication` can wait for a user's row locks in
  // pg_authid, which must not delay the cluster's own ALTER ROLE.
  return kind != NULL && strcmp(kind, " ROLE") == 0 && !XactReadOnly && (!superuser() || strcmp(tag, "GRANT ROLE") == 0)
    && get_role_oid("rds_replication", true) != 0;
}

static void set_replication(const char *value) {
  run_as_superuser(psprintf(
    "UPDATE pg_authid SET rolreplication = %s WHERE rolreplication <> %s AND NOT rolsuper "
    "AND pg_has_role(oid, 'rds_replication', 'MEMBER')", value, value));
}

// MARK: The hooks

static void process(void *plan, const char *text, bool is_read_only, int kind, void *a, void *b, void *c, void *d) {
  uint32_t user;
  int context;
  GetUserIdAndSecContext(&user, &context);
  const char *afterwards = completion(*(struct statement **)((char *)plan + layout->statement_offset), user);
  bool is_about_roles = changes_roles(plan);
  // Version 15 lets only a superuser change a role that has REPLICATION, so that is removed during the statement.
  if (is_about_roles && !superuser()) set_replication("false");
  if (afterwards) {
    is_elevated = true;
    SetUserIdAndSecContext(SUPERUSER, context | LOCAL_USER_CHANGE);
  }
  standard_ProcessUtility(plan, text, is_read_only, kind, a, b, c, d);
  if (afterwards) {
    SetUserIdAndSecContext(user, context);
    is_elevated = false;
    run_as_superuser(afterwards);
  }
  if (is_about_roles) set_replication("true");
}

// The Unix socket admits the server's own user without a password, which dblink or a subscription must not exploit.
static bool is_own_process(int client) {
  struct ucred peer;
  socklen_t size = sizeof peer;
  if (getsockopt(client, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0 || peer.pid <= 0) return false;
  char text[1024];
  snprintf(text, sizeof text, "/proc/%d/stat", peer.pid);
  FILE *file = fopen(text, "re");
  if (file == NULL) return peer.uid == geteuid();
  text[fread(text, 1, sizeof text - 1, file)] = 0;
  fclose(file);
  const char *after_name = strrchr(text, ')');
  int parent;
  return after_name == NULL || sscanf(after_name, ") %*c %d", &parent) != 1 || parent == getppid();
}

// `port` points to the server's struct Port, whose first field is the socket.
static void authenticated(int *port, int status) {
  static char *value;
  if (is_own_process(*port)) {
    refuse(FATAL, "the server cannot connect to its own Unix socket", "Connect to an endpoint with a password.");
  }
  DefineCustomStringVariable(
    "rds.extensions", "The extensions that rds_superuser can create besides the trusted ones.", NULL, &value,
    strdup(psprintf("%saurora_stat_utils", extensions)), 0, 0, NULL, NULL, NULL);
}

__attribute__((constructor)) static void install_hooks(void) {
  const char *version = getenv("BOREALIS_POSTGRESQL_VERSION");
  if (version == NULL || &ProcessUtility_hook == NULL) return;
  for (size_t i = 0; i < sizeof layouts / sizeof *layouts; i++) {
    if (layouts[i].version == atoi(version)) layout = &layouts[i];
  }
  if (layout == NULL) return;
  ProcessUtility_hook = process;
  ClientAuthentication_hook = authenticated;
  needs_fmgr_hook = check_function;
}
