// Keeps users from running code as the superuser, and from reading password verifiers or the server's files.
#include "postgresql.h"

#include <sys/socket.h>

SERVER bool (*needs_fmgr_hook)(uint32_t function), (*ExecutorCheckPerms_hook)(struct list *, uintptr_t, uintptr_t);
SERVER void (*post_parse_analyze_hook)(void *, struct query *, void *), (*emit_log_hook)(void *);
SERVER call_function *fmgr_hook;
SERVER bool creating_extension, am_db_walsender;
// The first field of a background worker's entry is its name.
SERVER const char *MyBgworkerEntry, *debug_query_string, *format_procedure(uint32_t), *get_rel_name(uint32_t);
SERVER int CreateCommandTag(void *statement);
SERVER const char *GetCommandTagName(int tag);
SERVER uint32_t GetUserId(void), GetSessionUserId(void), GetTopTransactionIdIfAny(void);
SERVER bool LockHeldByMe(const struct lock_tag *, int mode, bool includes_stronger);
SERVER void RemoveStatistics(uint32_t table, int16_t column);
SERVER void *MyProcPort, *SearchSysCache1(int cache, uintptr_t key), ReleaseSysCache(void *);
SERVER uintptr_t SysCacheGetAttr(int cache, void *row, int16_t column, bool *is_null);
SERVER void RegisterXactCallback(void (*)(int event, void *), void *);

static bool (*next_check_function)(uint32_t), (*next_check_tables)(struct list *, uintptr_t, uintptr_t);
static void (*next_analyzed)(void *, struct query *, void *), (*next_logged)(void *);
static call_function *next_called;

static bool has_prefix(const char *text, const char *prefix) { return text && strncmp(text, prefix, strlen(prefix)) == 0; }

// MARK: Code that runs as the superuser

static bool is_cron_launcher(void) { return has_prefix(MyBgworkerEntry, "pg_cron launcher"); }

static bool belongs_to_user(uint32_t function) {
  void *row = function < FIRST_USER_OID ? NULL : SearchSysCache1(layout->function_cache, function);
  if (row == NULL) return false;
  bool is_null;
  uint32_t owner = (uint32_t)SysCacheGetAttr(layout->function_cache, row, COLUMN_OWNER, &is_null);
  ReleaseSysCache(row);
  return !superuser_arg(owner);
}

// Refuses to call a non-superuser's function while a statement runs as the superuser. A user could otherwise gain
// privileges by defining a function with a name that an extension's script calls.
static void check_owner(uint32_t function) {
  uint32_t user;
  int context;
  GetUserIdAndSecContext(&user, &context);
  if (user == SUPERUSER && (context & ELEVATED || is_cron_launcher()) && belongs_to_user(function)) {
    raise_message(
      LEVEL_ERROR, psprintf("the statement would call %s with the privileges of a superuser", format_procedure(function)),
      "Rename that function, or create the extension in another schema.");
  }
}

static bool check_function(uint32_t function) {
  check_owner(function);
  return next_check_function && next_check_function(function);
}

// The server skips `check_function` for a function with a SET clause, and so may a module that needs the calls of a
// function. In both cases, each call arrives here. `state` belongs to the other modules.
static void called(int event, struct call_target *function, uintptr_t *state) {
  if (event == FUNCTION_STARTS) check_owner(function->oid);
  if (next_called) next_called(event, function, state);
}

uint32_t script_user;

// Both the analysis and the dispatcher call this, because plpgsql_check lets any user remove the hook of the analysis.
void drop_script_privileges(void) {
  uint32_t user;
  int context;
  GetUserIdAndSecContext(&user, &context);
  // This is the first statement of the script, so the server has already checked for a superuser.
  if (context & UNPRIVILEGED_SCRIPT && creating_extension) {
    SetUserIdAndSecContext(script_user, context & ~(ELEVATED | UNPRIVILEGED_SCRIPT));
  }
}

// Returns whether a utility statement can contain a password.
static bool may_have_password(int *statement, const char *text) {
  if (*statement == layout->create_role || *statement == layout->alter_role) return true;
  const char *command = GetCommandTagName(CreateCommandTag(statement));
  if (strcmp(command, "DO") == 0) return text && strcasestr(text, "password");
  return strstr(command, " USER MAPPING") || strstr(command, " SUBSCRIPTION");
}

static void analyzed(void *state, struct query *query, void *constants) {
  uint32_t user;
  int context;
  drop_script_privileges();
  GetUserIdAndSecContext(&user, &context);
  // pg_stat_statements would keep a statement's password, and count the library's statements. It ignores statements
  // without an identifier.
  const char *text = ((struct parse_state *)state)->text;
  if (context & OWN_STATEMENT || (query->statement && may_have_password(query->statement, text))) query->identifier = 0;
  if (next_analyzed) next_analyzed(state, query, constants);
}

// MARK: Password verifiers

// ANALYZE copies verifiers into pg_statistic, and before version 16 ignores the statistics target of their column.
// They are therefore removed before the commit of any transaction that holds the lock of ANALYZE.
static void remove_verifier_statistics(void) {
  static const struct lock_tag tag = {.table = AUTHID, .method = ORDINARY_LOCKS};
  if (GetTopTransactionIdIfAny() == 0 || !LockHeldByMe(&tag, SHARE_UPDATE_EXCLUSIVE, false)) return;
  CommandCounterIncrement();
  PushActiveSnapshot(GetLatestSnapshot());
  RemoveStatistics(AUTHID, COLUMN_PASSWORD);
  PopActiveSnapshot();
}

static bool has_verifiers(uint32_t table) {
  if (table == 0 || table >= FIRST_USER_OID) return false;
  return table == AUTHID || table == AUTHID_TOAST || has_prefix(get_rel_name(table), "pg_shadow");
}

static struct permission old_permission(const struct range_entry *entry) {
  const uint32_t *fields = (const void *)((const char *)entry + layout->privileges_offset);
  return (struct permission){.table = entry->table, .privileges = fields[0], .user = fields[1]};
}

// The arguments are (range table, raises) before version 16, and then (range table, permissions, raises).
static bool check_tables(struct list *range_table, uintptr_t second, uintptr_t third) {
  // The other modules come first, so that pgaudit records the attempt.
  if (next_check_tables && !next_check_tables(range_table, second, third)) return false;
  bool is_old = layout->version < 16;
  const struct list *entries = is_old ? range_table : (struct list *)second;
  for (int i = 0; i < length(entries); i++) {
    struct permission entry = is_old ? old_permission(entries->items[i]) : *(struct permission *)entries->items[i];
    // `entry.user` is the owner of the view that reads the table, so views such as pg_roles keep working.
    if (!entry.privileges || !has_verifiers(entry.table) || superuser_arg(entry.user ? entry.user : GetUserId())) continue;
    if (!(uint8_t)(is_old ? second : third)) return false;
    raise_message(
      LEVEL_ERROR, psprintf("permission denied for table %s", get_rel_name(entry.table)),
      "Only a superuser can read password verifiers. Use pg_roles, or pg_dumpall --no-role-passwords.");
  }
  return true;
}

static bool is_physical_replication(const char *command) {
  command += strspn(command, " \t\n\r\f\v");
  if (!has_prefix(command, "START_REPLICATION")) return has_prefix(command, "BASE_BACKUP");
  int end = 0;
  sscanf(command, "START_REPLICATION SLOT %*[A-Za-z0-9_] LOGICAL%n", &end);
  sscanf(command, "START_REPLICATION SLOT \"%*[a-z0-9_]\" LOGICAL%n", &end);
  return end == 0;
}

// A logical replication connection also accepts the commands that copy files and WAL. The server has no hook for
// replication commands, but logs each one before it runs it.
static void logged(void *message) {
  if (debug_query_string && is_physical_replication(debug_query_string)) {
    emit_log_hook = next_logged;
    raise_message(LEVEL_FATAL, "permission denied for physical replication", "Use logical replication, or take a snapshot.");
  }
  if (next_logged) next_logged(message);
}

// MARK: The start of a session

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

void guard_connection(int socket) {
  if (!is_own_process(socket)) return;
  raise_message(LEVEL_FATAL, "the server cannot connect to its own Unix socket", "Connect to an endpoint with a password.");
}

// The value of pgaudit.log before the settings of the role and the database are applied.
static char *audited_by_cluster;

void note_audited_classes(void) {
  const char *classes = GetConfigOption("pgaudit.log", true, false);
  if (classes && *classes && strcasecmp(classes, "none") != 0) audited_by_cluster = strdup(classes);
}

// The hooks are installed this late so that they are in front of those of all preloaded modules, which therefore
// cannot skip them.
static void install_hooks(void) {
  install_dispatcher();
  next_check_function = needs_fmgr_hook, needs_fmgr_hook = check_function;
  next_called = fmgr_hook, fmgr_hook = called;
  next_check_tables = ExecutorCheckPerms_hook, ExecutorCheckPerms_hook = check_tables;
  next_analyzed = post_parse_analyze_hook, post_parse_analyze_hook = analyzed;
}

static void session_starts(void) {
  install_hooks();
  if (is_cron_launcher()) {
    SetConfigOption("search_path", "pg_catalog, pg_temp", BY_SUPERUSER, SOURCE_OVERRIDE);
    return;
  }
  bool is_job = has_prefix(MyBgworkerEntry, "pg_cron") || has_prefix(MyBgworkerEntry, "pg_partman");
  if (!is_job && MyProcPort == NULL) return;
  if (is_job && is_privileged_role(GetSessionUserId())) {
    raise_message(
      LEVEL_FATAL, "a scheduled job cannot run as a superuser, or as a role with access to the machine",
      "Name an ordinary role in cron.job or in pg_partman_bgw.role.");
  }
  if (superuser_arg(GetSessionUserId())) return;
  if (am_db_walsender) {
    SetConfigOption("log_replication_commands", "on", BY_SUPERUSER, SOURCE_OVERRIDE);
    SetConfigOption("log_min_messages", "warning", BY_SUPERUSER, SOURCE_OVERRIDE);
    next_logged = emit_log_hook;
    emit_log_hook = logged;
  }
  // A role's setting adds to what the cluster audits, so that the master user cannot exempt itself.
  const char *own = audited_by_cluster ? GetConfigOption("pgaudit.log", true, false) : NULL;
  if (own && strcmp(own, audited_by_cluster) != 0) {
    bool is_empty = own[strspn(own, " \t\n\r\f\v")] == 0;
    SetConfigOption("pgaudit.log", psprintf("%s,%s", is_empty ? "none" : own, audited_by_cluster), BY_SUPERUSER, SOURCE_OVERRIDE);
  }
}

static void transaction_ends(int event, void *unused) {
  static bool has_started;
  if (event != BEFORE_COMMIT) return;
  // The first transaction of a process logs it in. Before its commit, all settings apply, and no user's SQL has run.
  if (!has_started) session_starts();
  has_started = true;
  remove_verifier_statistics();
}

void install_guards(void) {
  RegisterXactCallback(transaction_ends, NULL);
  if (GetConfigOption("cron.host", true, false)) {
    // pg_cron would otherwise connect without a password to the host or the socket that a job names.
    SetConfigOption("cron.use_background_workers", "on", AT_START, SOURCE_OVERRIDE);
    SetConfigOption("cron.max_running_jobs", "5", AT_START, SOURCE_COMPUTED);
  }
  const char *plugins = GetConfigOption("output_plugin_libraries", true, false);
  if (plugins && *plugins) SetConfigOption("output_plugin_libraries", psprintf("%s, wal2json", plugins), AT_START, SOURCE_COMPUTED);
}
