// Reports the state of a PostgreSQL session to the connection proxy, and replaces it with that of another client.
// Sessions.md describes the design and the messages.
#include "session.h"

#include <arpa/inet.h>
#include <dlfcn.h>

typedef void *planner_function(void *query, const char *text, int options, void *parameters);
typedef void executor_function(void *query, int flags), analysis_function(void *, void *, void *);
typedef void access_function(int access, uint32_t catalog, uint32_t object, int part, void *argument);
SERVER utility_function standard_ProcessUtility, *ProcessUtility_hook;
SERVER planner_function standard_planner, *planner_hook;
SERVER executor_function standard_ExecutorStart, *ExecutorStart_hook;
SERVER analysis_function *post_parse_analyze_hook;
SERVER access_function *object_access_hook;
SERVER call_function *fmgr_hook;
SERVER bool (*needs_fmgr_hook)(uint32_t function), am_walsender;
SERVER const struct output *PqCommMethods;
SERVER const char *volatile debug_query_string;
SERVER volatile sig_atomic_t ProcDiePending, IdleSessionTimeoutPending;
SERVER int IdleSessionTimeout;
SERVER void disable_timeout(int timer, bool keeps_indicator);
SERVER volatile uint32_t QueryCancelHoldoffCount;
SERVER int NLocBuffer, num_temp_buffers, CreateCommandTag(void *), pq_getbyte(void), pq_getmessage(struct bytes *, int);
SERVER uint32_t GetSessionUserId(void), GetAuthenticatedUserId(void), pq_getmsgint(struct bytes *, int size);
SERVER char *GetCommandTagName(int), *pq_getmsgbytes(struct bytes *, int), *pq_getmsgrawstring(struct bytes *);
SERVER uint32_t getExtensionOfObject(uint32_t catalog, uint32_t), get_extension_oid(const char *, bool is_optional);
SERVER char *get_language_name(uint32_t, bool is_optional);
SERVER void pq_startmsgread(void), proc_exit(int), ProcessInterrupts(void), GetTempNamespaceState(uint32_t *, uint32_t *);
SERVER void *SearchSysCache1(int cache, uintptr_t key), ReleaseSysCache(void *);
SERVER uintptr_t SysCacheGetAttr(int cache, void *row, int16_t column, bool *is_null);
SERVER void *table_open(uint32_t, int lock), table_close(void *, int lock), *systable_getnext(void *);
SERVER void *systable_beginscan(void *, uint32_t index, bool uses_index, void *snapshot, int count, struct scan_key *);
SERVER void systable_endscan(void *), ScanKeyInit(struct scan_key *, int16_t, uint16_t, uint32_t, uintptr_t);
SERVER void *CreateStandaloneExprContext(void), FreeExprContext(void *, bool), fmgr_info(uint32_t, struct call_target *);
SERVER sql_function pg_listening_channels;
SERVER sql_function *load_external_function(const char *library, const char *name, bool is_required, void **handle);

enum { PRIVATE_MESSAGE = 'b', MESSAGE_BYTES_MAX = (1 << 30) - 2 };
static const char change_query[] = "-- borealis: next client";

// The volatile functions of these libraries keep nothing that a later statement could observe.
static const char stateless_libraries[] =
  "plpgsql pgcrypto uuid-ossp vector postgis* rtpostgis* address_standardizer* libpgrouting* pg_trgm hstore citext "
  "ltree _int btree_* bloom cube seg isn unaccent dict_* fuzzystrmatch tablefunc tsm_* lo tcn autoinc insert_username "
  "moddatetime pg_stat_statements pgstattuple pgrowlocks pg_buffercache pg_freespacemap pg_prewarm pg_visibility "
  "pg_walinspect pageinspect amcheck sslinfo pgaudit pg_cron file_fdw postgres_fdw dblink ";
// These functions are exceptions.
static const char stateful_symbols[] = "dblink_connect accept_weak_input ";
// These built-in functions leave state that no table shows. A replication slot can be temporary.
static struct { const char *name, *reason; uint32_t oid; } stateful_builtins[] = {
  {"setseed", "a random seed"},
  {"pg_backup_start", "a backup"},
  {"pg_replication_origin_session_setup", "a replication origin"},
  {"pg_create_physical_replication_slot", "a replication slot"},
  {"pg_create_logical_replication_slot", "a replication slot"},
  {"pg_copy_physical_replication_slot_a", "a replication slot"},
  {"pg_copy_logical_replication_slot_a", "a replication slot"},
  {"pg_copy_logical_replication_slot_b", "a replication slot"},
  {NULL},
};

// The functions that were installed before those of this file.
static struct {
  const struct output *output;
  utility_function *utility;
  planner_function *planner;
  executor_function *executor;
  analysis_function *analysis;
  access_function *access;
  call_function *call;
  bool (*function)(uint32_t), (*builtin)(uint32_t);
} next;

static struct output output;
static bool is_installed, has_logged_in, is_reporting;
// Whether this file is reading or replacing the session's state, so that an error would leave that state unknown.
static bool is_critical;
static bool has_changed_client, skips_flush, is_planning;
// Whether the client is pinned or has a transaction.
static volatile sig_atomic_t is_bound;

// MARK: What pins a client

bool has_temporary_objects;
static bool has_changed_objects = true, may_listen = true;
static char permanent_reason[128];
static struct table *locks, *portals;
static uint32_t channels_function;

void pin_permanently(const char *reason) {
  if (*permanent_reason == 0) snprintf(permanent_reason, sizeof permanent_reason, "%s", reason);
}

// Pins the client unless the library at `path` is known to keep no state. The path is overwritten.
static void examine_library(char *path, bool is_exception) {
  char *library = strrchr(path, '/') ? strrchr(path, '/') + 1 : path;
  library[strcspn(library, ".")] = 0;
  if (*permanent_reason == 0 && (is_exception || !is_among(library, stateless_libraries))) {
    snprintf(permanent_reason, sizeof permanent_reason, "the module %s", library);
  }
}

// A module that a client has loaded can put its hooks in front of ours. They would affect the next client, and might
// not call ours. The first call only records the hooks.
static void examine_hooks(void) {
  void *const hooks[] = {
    ProcessUtility_hook, planner_hook, ExecutorStart_hook, post_parse_analyze_hook, object_access_hook, fmgr_hook, needs_fmgr_hook};
  static void *known[sizeof hooks / sizeof *hooks];
  for (size_t i = 0; is_reporting && i < sizeof hooks / sizeof *hooks; i++) {
    Dl_info module;
    if (hooks[i] == known[i]) continue;
    if (dladdr(hooks[i], &module)) examine_library(strdupa(module.dli_fname), false);
    else pin_permanently("the hooks of a module");
  }
  memcpy(known, hooks, sizeof known);
}

static bool find_temporary_objects(void) {
  uint32_t schema, toast_schema;
  GetTempNamespaceState(&schema, &toast_schema);
  if (schema == 0) return false;
  StartTransactionCommand();
  struct scan_key keys[2];
  ScanKeyInit(&keys[0], COLUMN_REFERENCED_CATALOG, STRATEGY_EQUAL, OID_EQUALS, SCHEMAS);
  ScanKeyInit(&keys[1], COLUMN_REFERENCED_OBJECT, STRATEGY_EQUAL, OID_EQUALS, schema);
  void *catalog = table_open(DEPENDENCIES, SHARED_LOCK);
  void *scan = systable_beginscan(catalog, DEPENDENCIES_BY_REFERENCE, true, NULL, 2, keys);
  bool is_found = systable_getnext(scan) != NULL;
  systable_endscan(scan);
  table_close(catalog, SHARED_LOCK);
  CommitTransactionCommand();
  return is_found;
}

static bool is_listening(void) {
  struct call_target target;
  struct call_result result = {layout->result_tag, CreateStandaloneExprContext()};
  struct call call = {.target = &target, .result = &result};
  fmgr_info(channels_function, &target);
  pg_listening_channels(&call);
  FreeExprContext(result.context, true);
  return !call.is_null;
}

// Between two transactions, the only locks are advisory ones, and the only portals are held cursors.
static const struct bytes *collect_pins(void) {
  static struct bytes list;
  examine_hooks();
  may_listen = may_listen && is_listening();
  if (has_changed_objects) has_temporary_objects = find_temporary_objects();
  has_changed_objects = false;
  list.length = 0;
  append(&list, "", 1);
  if (has_temporary_objects) append_text(&list, "temporary objects");
  if (hash_get_num_entries(locks) > 0) append_text(&list, "advisory locks");
  if (hash_get_num_entries(portals) > 0) append_text(&list, "held cursors");
  if (may_listen) append_text(&list, "LISTEN");
  if (has_sql_statements()) append_text(&list, "PREPARE");
  if (GetSessionUserId() != GetAuthenticatedUserId()) append_text(&list, "SET SESSION AUTHORIZATION");
  if (has_privileged_settings) append_text(&list, "superuser settings");
  if (*permanent_reason) append_text(&list, permanent_reason);
  // The buffers for temporary tables cannot be resized, so temp_buffers takes effect only in a new process.
  list.data[0] = *permanent_reason || (NLocBuffer != 0 && NLocBuffer != num_temp_buffers);
  return &list;
}

static uintptr_t column(void *row, int number) {
  bool is_null;
  return SysCacheGetAttr(layout->function_cache, row, number, &is_null);
}

// The extension aws_ml of Borealis is written in Python, and keeps no state of a client.
static bool is_model_function(uint32_t function) {
  uint32_t extension = getExtensionOfObject(FUNCTION_CATALOG, function);
  return extension != 0 && extension == get_extension_oid("aws_ml", true);
}

// Pins the client if a function can keep state in its own memory, and returns whether it is written in PL/pgSQL.
static bool examine_code(uint32_t function) {
  void *row = function < FIRST_USER_OID ? NULL : SearchSysCache1(layout->function_cache, function);
  if (row == NULL) return false;
  bool is_plpgsql = false;
  uint32_t language = (uint32_t)column(row, COLUMN_LANGUAGE);
  if (language == LANGUAGE_C) {
    char *path = text_to_cstring(column(row, COLUMN_LIBRARY)), *symbol = text_to_cstring(column(row, COLUMN_SYMBOL));
    bool is_stateful = is_among(symbol, stateful_symbols);
    if (is_stateful || (char)column(row, COLUMN_VOLATILITY) == 'v') examine_library(path, is_stateful);
    pfree(path);
    pfree(symbol);
  } else if (language != LANGUAGE_INTERNAL && language != LANGUAGE_SQL) {
    char *name = get_language_name(language, false);
    is_plpgsql = strcmp(name, "plpgsql") == 0;
    if (!is_plpgsql && *permanent_reason == 0 && !is_model_function(function)) {
      snprintf(permanent_reason, sizeof permanent_reason, "the language %s", name);
    }
    pfree(name);
  }
  ReleaseSysCache(row);
  return is_plpgsql;
}

// MARK: The hooks

// Without the result true, the JIT compiler would call the original of a replaced function by its name.
static bool will_look_up_builtin(uint32_t function) { return (next.builtin && next.builtin(function)) || is_replaced(function); }

// Returns whether the calls of a function must pass through `did_enter`. The previous hook is always called, because
// it may refuse the function.
static bool will_look_up(uint32_t function) {
  bool is_needed = next.function && next.function(function);
  return examine_code(function) || is_needed || is_replaced(function);
}

static void will_call(uint32_t function) {
  for (int i = 0; stateful_builtins[i].name; i++) {
    if (stateful_builtins[i].oid == function) pin_permanently(stateful_builtins[i].reason);
  }
  // The planner evaluates these only within a function that is declared IMMUTABLE, and stores the result in the plan.
  if (is_planning && (function == CURRVAL || function == LASTVAL)) distrust_caches();
  void *row = function < FIRST_USER_OID ? NULL : SearchSysCache1(layout->function_cache, function);
  if (row == NULL) return;
  bool is_interpreted = (uint32_t)column(row, COLUMN_LANGUAGE) >= LANGUAGE_SQL;
  bool is_immutable = (char)column(row, COLUMN_VOLATILITY) == 'i';
  ReleaseSysCache(row);
  if (is_interpreted && is_immutable) note_immutable_call(is_planning);
}

static void will_access(int access, uint32_t catalog, uint32_t object, int part, void *argument) {
  if (access == ACCESS_EXECUTE) will_call(object);
  else if (access != ACCESS_SEARCH) has_changed_objects = true;
  // CREATE FUNCTION compiles the function without calling it.
  if (access == ACCESS_CREATE && catalog == FUNCTION_CATALOG) distrust_caches();
  if (next.access) next.access(access, catalog, object, part, argument);
}

// The server calls this after it has applied the owner and the SET clauses of a function. For a function that has
// either, it does not call `will_look_up`. Only the first call from each place matters, which precedes the compilation.
// `state` is left to other modules, because one that is loaded later takes any value in it for its own.
static void did_enter(int event, struct call_target *function, uintptr_t *state) {
  if (event == FUNCTION_STARTS && function->compiled == NULL) {
    examine_code(function->oid);
    note_setting();
    note_function(function->oid);
  }
  if (next.call) next.call(event, function, state);
}

static void did_analyze(void *state, void *query, void *jumble) {
  note_analysis();
  if (next.analysis) next.analysis(state, query, jumble);
}

// An error leaves `is_planning` set until the next report, which at worst drops plans needlessly.
static void *plan(void *query, const char *text, int options, void *parameters) {
  bool was_planning = is_planning;
  note_analysis();
  is_planning = true;
  void *result = next.planner(query, text, options, parameters);
  is_planning = was_planning;
  return result;
}

static void start_executor(void *query, int flags) {
  is_bound = true;
  check_client();
  next.executor(query, flags);
}

struct utility { void *plan; const char *text; bool is_read_only; int context; void *a, *b, *c, *d; };

static void continue_utility(void *argument) {
  struct utility *one = argument;
  next.utility(one->plan, one->text, one->is_read_only, one->context, one->a, one->b, one->c, one->d);
}

static void run_utility(void *plan, const char *text, bool is_read_only, int context, void *a, void *b, void *c, void *d) {
  is_bound = true;
  check_client();
  const char *tag = GetCommandTagName(CreateCommandTag(plan));
  const struct named_statement *node = *(void **)((char *)plan + layout->statement_offset);
  if (strcmp(tag, "LOAD") == 0) pin_permanently("LOAD");
  if (strcmp(tag, "LISTEN") == 0) may_listen = true;
  if (strcmp(tag, "NOTIFY") == 0) note_notification(node->name, node->payload ?: "");
  run_with_own_statements(tag, node, continue_utility, &(struct utility){plan, text, is_read_only, context, a, b, c, d});
  if (is_among(tag, "SET RESET DISCARD* ")) note_setting();
}

// MARK: The messages

// The state as the proxy knows it.
static struct bytes settings, sequences, pins;

void send_report(char kind, const void *data, size_t length) {
  static struct bytes message;
  message.length = 0;
  append(&message, &kind, 1);
  append(&message, data, length);
  next.output->put(PRIVATE_MESSAGE, message.data, message.length);
}

static void report(void) {
  if (update(&settings, collect_settings())) {
    note_setting();
    send_report('s', settings.data, settings.length);
  }
  if (update(&sequences, collect_sequences())) {
    note_sequences(&sequences);
    send_report('q', sequences.data, sequences.length);
  }
  if (update(&pins, collect_pins())) send_report('p', pins.data, pins.length);
  is_planning = false;
  is_bound = pins.length > 1;
  if (is_bound) distrust_caches();
  // This client's timeout could otherwise end the session just as the proxy gives it to another client.
  if (!is_bound && IdleSessionTimeout > 0) {
    disable_timeout(layout->idle_timer, false);
    IdleSessionTimeoutPending = false;
  }
  // A process that has been told to exit must not be offered to another client.
  if (ProcDiePending) ProcessInterrupts();
}

static struct bytes read_list(struct bytes *message) {
  int length = (int)pq_getmsgint(message, 4);
  return (struct bytes){pq_getmsgbytes(message, length), length};
}

// A remote view or trigger can leave any state in a session of postgres_fdw.
static void close_remote_sessions(void) {
  static sql_function *disconnect;
  if (!disconnect && !find_table("postgres_fdw connections", sizeof(uint32_t))) return;
  StartTransactionCommand();
  if (!disconnect) disconnect = load_external_function("$libdir/postgres_fdw", "postgres_fdw_disconnect_all", true, NULL);
  disconnect(&(struct call){0});
  CommitTransactionCommand();
}

// Reads the private message that follows `change_query`. If that query has failed, the server itself reads the message
// and ends the session, because it does not know the type.
static void change_client(void) {
  struct bytes message;
  initStringInfo(&message);
  pq_startmsgread();
  if (pq_getbyte() != PRIVATE_MESSAGE || pq_getmessage(&message, MESSAGE_BYTES_MAX) != 0 || is_bound
    || IsTransactionOrTransactionBlock()) {
    raise_error(LEVEL_FATAL, "08P01", "invalid change of the proxy's client");
  }
  serve_client(pq_getmsgint(&message, 4));
  inherit_statements(pq_getmsgint(&message, 1));
  restore_application(pq_getmsgrawstring(&message));
  struct bytes defaults = read_list(&message), new_settings = read_list(&message), new_sequences = read_list(&message);
  if (defaults.length > 0) adopt_defaults(defaults);
  if (update(&settings, &new_settings) || defaults.length > 0) restore_settings(new_settings);
  update(&sequences, &new_sequences);
  restore_sequences(new_sequences, are_latest_sequences(&new_sequences));
  close_remote_sessions();
  inherit_caches();
  pfree(message.data);
}

static void run_critical(void (*body)(void)) {
  struct memory *memory = CurrentMemoryContext;
  is_critical = true;
  QueryCancelHoldoffCount++;
  body();
  QueryCancelHoldoffCount--;
  is_critical = false;
  CurrentMemoryContext = memory;
}

static bool is_changing_client(void) { return debug_query_string && strcmp(debug_query_string, change_query) == 0; }

bool is_occupied(void) { return is_bound || (debug_query_string && !is_changing_client()); }

// Returns false if the connection is not the proxy's, or if the server is not built as expected.
static bool begin_reports(void) {
  if (!is_installed || am_walsender || !is_proxy_connection()) return false;
  locks = find_table("LOCALLOCK hash", 20);
  portals = find_table("Portal hash", 64);
  struct memory *memory = CurrentMemoryContext;
  bool is_known = locks && portals && begin_sequences() && begin_times() && begin_settings();
  CurrentMemoryContext = memory;
  if (!is_known) return false;
  begin_clients();
  next.utility = ProcessUtility_hook ?: standard_ProcessUtility, ProcessUtility_hook = run_utility;
  next.planner = planner_hook ?: standard_planner, planner_hook = plan;
  next.executor = ExecutorStart_hook ?: standard_ExecutorStart, ExecutorStart_hook = start_executor;
  next.analysis = post_parse_analyze_hook, post_parse_analyze_hook = did_analyze;
  next.access = object_access_hook, object_access_hook = will_access;
  next.call = fmgr_hook, fmgr_hook = did_enter;
  next.function = needs_fmgr_hook, needs_fmgr_hook = will_look_up;
  examine_hooks();
  struct bytes defaults = {0};
  collect_defaults(&defaults);
  send_report('i', defaults.data, defaults.length);
  pfree(defaults.data);
  return true;
}

static int put_notification(const char *body, size_t length) {
  static struct bytes message;
  uint32_t sender;
  memcpy(&sender, body, 4);
  sender = htonl(sender_of_notification(ntohl(sender), body + 4, body + 4 + strlen(body + 4) + 1));
  message.length = 0;
  append(&message, &sender, 4);
  append(&message, body + 4, length - 4);
  return next.output->put('A', message.data, length);
}

static int put(char type, const char *body, size_t length) {
  if (type == 'Z' && !has_logged_in) {
    has_logged_in = true;
    is_reporting = begin_reports();
    // A module may have put its own functions in front of these.
    if (!is_reporting && PqCommMethods == &output) PqCommMethods = next.output;
  }
  if (!is_reporting) return next.output->put(type, body, length);
  if (type == 'A') return put_notification(body, length);
  if (type == '1') note_parse(), report_syntax();
  if (type == 'I' && is_changing_client()) {
    run_critical(change_client);
    has_changed_client = true;
  } else if (type == 'Z' && has_changed_client) {
    // The reply is sent together with that to the client's first request.
    has_changed_client = false, skips_flush = true;
  } else if (type == 'Z' && *body == 'I') {
    run_critical(report);
  }
  int result = next.output->put(type, body, length);
  if (type == 'E' && is_critical) {
    is_critical = false;
    next.output->flush();
    proc_exit(1);
  }
  return result;
}

static int flush(void) {
  if (!skips_flush) return next.output->flush();
  skips_flush = false;
  return 0;
}

// MARK: The start of the server

void install_reports(void) {
  struct builtin *channels = find_builtin("pg_listening_channels");
  is_installed = channels && channels->function == pg_listening_channels && install_clients() && install_statements()
    && install_settings();
  if (!is_installed || next.output) return;
  channels_function = channels->oid;
  for (int i = 0; stateful_builtins[i].name; i++) {
    struct builtin *builtin = find_builtin(stateful_builtins[i].name);
    if (builtin) stateful_builtins[i].oid = builtin->oid;
  }
  next.builtin = needs_fmgr_hook, needs_fmgr_hook = will_look_up_builtin;
  next.output = PqCommMethods, PqCommMethods = &output;
  output = *next.output;
  output.put = put;
  output.flush = flush;
}
