// Reads and restores the settings of a session, and drops what the server has cached under other settings.
//
// A list of settings has, for each of them, one byte for its kind and then its name and value as C strings.
#include "session.h"

SERVER struct variable **get_guc_variables(int *count);
SERVER int GetNumConfigOptions(void), GetConfigOptionFlags(const char *, bool is_optional);
SERVER int set_config_option(
  const char *name, const char *value, int context, int source, int action, bool changes, int level, bool is_reload);
SERVER void ResetAllOptions(void), ResetPlanCache(void), build_guc_variables(void), assign_random_seed(double, void *);
SERVER void CallSyscacheCallbacks(int cache, uint32_t hash), RegisterXactCallback(void (*)(int, void *), void *);
SERVER sql_function set_config_by_name;
SERVER uint32_t GetOuterUserId(void);
SERVER int fetch_search_path_array(uint32_t *schemas, int capacity);
SERVER void ReportChangedGUCOptions(void);

// A custom setting that no module has defined is a placeholder. It can exist without a value.
enum { DEFINED = 's', PLACEHOLDER = 'c', EMPTY_PLACEHOLDER = 'e', ROLE_OID = 'r' };
// These settings belong to a transaction, or pin the session in another way.
static const char unreported[] = "transaction_isolation transaction_read_only transaction_deferrable seed "
                                 "session_authorization ";
// These settings do not change the meaning of a plan, or the server itself makes new plans for them.
static const char neutral[] = "transaction_* role search_path row_security statement_timeout lock_timeout idle_* "
                              "application_name synchronous_commit client_min_messages log_* ";
// These settings only decide which plan is chosen.
static const char planner_only[] = "work_mem enable_* jit* hnsw.* ivfflat.* ";

// MARK: The server's variables

// The variables that a session can change, sorted by name.
static struct bytes variables;
#define FOR_EACH_VARIABLE(one, list) \
  for (struct variable **at = (void *)list.data, *one; (char *)at < list.data + list.length && (one = *at); at++)
// The table of all variables. Version 15 has an array instead.
static struct table *table;
static long known_count;

static bool is_placeholder(const struct variable *one) { return one->flags & layout->placeholder_flag; }

// Must precede each use of `variables`, because a module frees a placeholder when it defines the setting.
static void refresh(void) {
  static struct bytes placeholders;
  int count = table ? (int)hash_get_num_entries(table) : GetNumConfigOptions();
  bool is_current = count == known_count;
  for (int at = 0; is_current && at < placeholders.length; at += strlen(placeholders.data + at) + 1) {
    is_current = GetConfigOptionFlags(placeholders.data + at, true) & layout->placeholder_flag;
  }
  if (is_current) return;
  known_count = variables.length = placeholders.length = 0;
  struct variable **all = get_guc_variables(&count);
  for (int i = 0; i < count; i++) {
    if (all[i]->context >= BY_SUPERUSER) append(&variables, &all[i], sizeof *all);
    if (is_placeholder(all[i])) append_text(&placeholders, all[i]->name);
  }
  if (table) pfree(all);
  known_count = count;
}

static struct variable *find_variable(const char *name) {
  refresh();
  FOR_EACH_VARIABLE(one, variables) if (strcasecmp(one->name, name) == 0) return one;
  return NULL;
}

static const char *value_of(const char *name) { return GetConfigOption(name, true, false) ?: ""; }

// Changes a setting with the privileges of the session's user.
static void set(const char *name, const char *value, int source, int level) {
  set_config_option(name, value, superuser() ? BY_SUPERUSER : BY_USER, source, 0, true, level, false);
}

static void create_placeholder(const char *name) {
  set_config_option(name, NULL, BY_USER, SOURCE_SESSION, 0, false, LEVEL_SILENT, false);
}

// MARK: Lists of settings

struct setting { char kind; const char *name, *value; };

static void append_setting(struct bytes *list, char kind, const char *name, const char *value) {
  append(list, &kind, 1);
  append_text(list, name);
  append_text(list, value);
}

static bool read_setting(struct bytes *list, struct setting *setting) {
  if (list->cursor >= list->length) return false;
  const char *start = list->data + list->cursor, *end = list->data + list->length;
  const char *first = memchr(start + 1, 0, end - start - 1), *last = first ? memchr(first + 1, 0, end - first - 1) : NULL;
  if (last == NULL) raise_error(LEVEL_FATAL, "08P01", "invalid list of settings");
  *setting = (struct setting){*start, start + 1, first + 1};
  list->cursor = (int)(last + 1 - list->data);
  return true;
}

static struct setting find_setting(struct bytes list, const char *name) {
  list.cursor = 0;
  for (struct setting one; read_setting(&list, &one);) {
    if (strcasecmp(one.name, name) == 0) return one;
  }
  return (struct setting){SOURCE_DEFAULT, name, NULL};
}

// MARK: Cached plans

enum { PLANS = 1, FUNCTIONS = 2, DOMAINS = 4, ALL_CACHES = 7 };
// The caches that may hold something that was computed under other settings than the next client's.
static int distrusted;
// The caches that may hold something from an earlier client, which had the same settings as this one had at first.
static int inherited;
// The caches that may hold the result of a function that is declared IMMUTABLE, but can still read any setting.
static int with_results;
// Whether a transaction has ended since the settings were collected.
static bool has_ended_transaction;
// The number of times that the connection has changed its client.
static uint64_t client_count;

static void note_transaction(int event, void *unused) { has_ended_transaction = true; }

void distrust_caches(void) { distrusted = ALL_CACHES; }
void distrust_plans(void) { distrusted |= PLANS; }

// Returns the caches that depend on a defined setting that this transaction has changed, and which therefore has a
// stack. The server converts literals when it analyzes a statement, and resolves types when it compiles a function.
static int affected_caches(void) {
  int caches = 0;
  refresh();
  FOR_EACH_VARIABLE(one, variables) {
    if (one->stack == NULL || is_placeholder(one)) continue;
    if (is_among(one->name, planner_only)) caches |= PLANS;
    else if (!is_among(one->name, neutral)) return ALL_CACHES;
    if (one->stack->state != SAVED_BY_FUNCTION && strcmp(one->name, "search_path") == 0) caches |= FUNCTIONS;
  }
  return caches;
}

static bool has_changed_any(void) {
  refresh();
  FOR_EACH_VARIABLE(one, variables) if (one->stack && !is_among(one->name, unreported)) return true;
  return false;
}

void note_analysis(void) {
  if (has_ended_transaction) collect_settings();
  distrusted |= affected_caches();
}

// Outside the planner, a result can only become a part of the cached constraints of a domain.
void note_immutable_call(bool is_planning) {
  int caches = is_planning ? PLANS | DOMAINS : DOMAINS;
  with_results |= caches;
  if (caches & ~distrusted && has_changed_any()) distrusted |= caches;
}

// Drops the compiled forms of one function, or of all functions if `oid` is 0.
static void drop_functions(uint32_t oid) {
  struct table *functions = find_table(layout->functions, layout->function_key_size);
  FOR_EACH_ENTRY(char, entry, functions) {
    char *function = *(char **)(entry + layout->function_key_size);
    if (function == NULL || (oid != 0 && *(uint32_t *)entry != oid)) continue;
    if (*(char **)(function + layout->function_key_offset) != entry) {
      raise_error(LEVEL_FATAL, "XX000", "the server's compiled functions have an unknown layout");
    }
    // A running function has begun before the change. If a recursive call replaced it, it would never be freed.
    if (IsTransactionOrTransactionBlock() && *(uint64_t *)(function + layout->function_use_offset) != 0) continue;
    // The server compiles a function again if this field differs from that of the function's row.
    *(uint32_t *)(function + layout->function_xmin_offset) = 0;
  }
}

static void drop(int caches) {
  inherited &= ~caches;
  if (caches & PLANS) ResetPlanCache();
  if (caches & DOMAINS) CallSyscacheCallbacks(CONSTRAINT_CACHE, 0);
  if (caches & FUNCTIONS) drop_functions(0);
}

// The schemas also depend on the role, and on the SET clauses of this function and its callers.
void note_function(uint32_t function) {
  enum { SCHEMAS_MAX = 64, UNKNOWN = 0 };
  struct use { uint32_t function; uint64_t client, path; };
  static const struct table_options options = {.key_size = sizeof function, .entry_size = sizeof(struct use)};
  static struct table *uses;
  if (uses == NULL) uses = hash_create("Search paths of functions", 16, &options, TABLE_WITH_BINARY_KEYS);
  uint32_t schemas[SCHEMAS_MAX];
  int count = fetch_search_path_array(schemas, SCHEMAS_MAX);
  uint64_t path = count > SCHEMAS_MAX ? UNKNOWN : hash_bytes_extended(schemas, count * sizeof *schemas, 0);
  bool is_known;
  struct use *last = hash_search(uses, &function, TABLE_ENTER, &is_known);
  if (!is_known || last->path != path || path == UNKNOWN) {
    // As in a direct connection, a client keeps the types of its own first use.
    if (is_known && last->client == client_count) path = UNKNOWN;
    else drop_functions(function);
  }
  *last = (struct use){function, client_count, path};
}

void inherit_caches(void) {
  client_count++;
  inherited = ALL_CACHES;
  drop(distrusted);
  with_results &= inherited;
  distrusted = 0;
}

void note_setting(void) {
  if (inherited) drop(inherited & (distrusted | affected_caches()));
  if (inherited & with_results && has_changed_any()) drop(inherited & with_results);
}

static uintptr_t set_and_note(struct call *call) {
  uintptr_t result = set_config_by_name(call);
  note_setting();
  return result;
}

bool install_settings(void) { return replace_builtin("set_config_by_name", set_and_note); }

// MARK: The settings of a client

bool has_privileged_settings;
static struct variable *encoding, *string_syntax;

// The server reports nothing if a change is undone before the next ReadyForQuery. The proxy would then let other
// clients use a statement that was prepared in between.
void report_syntax(void) {
  if ((encoding->status | string_syntax->status) & NEEDS_REPORT) ReportChangedGUCOptions();
}

const struct bytes *collect_settings(void) {
  static struct bytes list, relevant, known_list, known_relevant;
  list.length = relevant.length = 0;
  has_privileged_settings = has_ended_transaction = false;
  bool has_role = false;
  refresh();
  FOR_EACH_VARIABLE(one, variables) {
    if (one->source == SOURCE_DEFAULT && is_placeholder(one)) append_setting(&list, EMPTY_PLACEHOLDER, one->name, "");
    if (one->source != SOURCE_SESSION || is_among(one->name, unreported)) continue;
    if (one->context != BY_USER) {
      has_privileged_settings = true;
    } else if (strcmp(one->name, "role") == 0) {
      has_role = true;
    } else {
      append_setting(&list, is_placeholder(one) ? PLACEHOLDER : DEFINED, one->name, value_of(one->name));
    }
    if (strcmp(one->name, "application_name") != 0) append_setting(&relevant, DEFINED, one->name, value_of(one->name));
  }
  if (has_role) {
    // The role is last, because it may lack the privileges for the other settings. Its OID distinguishes it from a
    // dropped role of the same name.
    char oid[16];
    snprintf(oid, sizeof oid, "%u", GetOuterUserId());
    append_setting(&list, DEFINED, "role", value_of("role"));
    append_setting(&list, ROLE_OID, "", oid);
  }
  if (update(&known_relevant, &relevant)) distrust_caches();
  if (update(&known_list, &list)) distrusted |= with_results;
  return &list;
}

// Replaces the array of version 15, whose length can only be reset to the number of built-in variables, or increased.
static void replace_array(struct variable **kept, int count) {
  build_guc_variables();
  for (int i = GetNumConfigOptions(); i < count; i++) {
    char name[32];
    snprintf(name, sizeof name, "zz.z%09d", i);
    create_placeholder(name);
  }
  if (GetNumConfigOptions() != count) raise_error(LEVEL_FATAL, "53200", "out of memory");
  struct variable **all = get_guc_variables(NULL);
  for (int i = 0; i < count; i++) {
    if (is_placeholder(all[i])) free(all[i]->name), free(all[i]);
    all[i] = kept[i];
  }
}

// Removes the placeholders of other clients, for which `current_setting` would return an empty text instead of NULL.
static void remove_placeholders(struct bytes wanted) {
  static struct bytes removed, kept;
  removed.length = kept.length = 0;
  refresh();
  FOR_EACH_VARIABLE(one, variables) {
    bool is_unset = is_placeholder(one) && one->source == SOURCE_DEFAULT && one->reset_source == SOURCE_DEFAULT;
    if (is_unset && one->stack == NULL && !find_setting(wanted, one->name).value) append(&removed, &one, sizeof one);
  }
  if (removed.length == 0) return;
  if (table == NULL) {
    struct variable **all = get_guc_variables(NULL), **next = (void *)removed.data;
    for (int i = 0; i < known_count; i++) {
      if ((char *)next < removed.data + removed.length && all[i] == *next) next++;
      else append(&kept, &all[i], sizeof *all);
    }
    replace_array((void *)kept.data, kept.length / sizeof *all);
  }
  known_count = 0;
  FOR_EACH_VARIABLE(one, removed) {
    if (table) hash_search(table, &one->name, TABLE_REMOVE, NULL);
    (table ? pfree : free)(one->name);
    (table ? pfree : free)(one);
  }
}

void restore_settings(struct bytes list) {
  StartTransactionCommand();
  set("role", NULL, SOURCE_SESSION, LEVEL_ERROR);
  ResetAllOptions();
  for (struct setting one; read_setting(&list, &one);) {
    if (one.kind == DEFINED) set(one.name, one.value, SOURCE_SESSION, LEVEL_ERROR);
    // A module that is loaded here may refuse the value. It would also drop the value when the client loaded it.
    if (one.kind == PLACEHOLDER) {
      create_placeholder(one.name);
      bool is_free = GetConfigOptionFlags(one.name, true) & layout->placeholder_flag;
      set(one.name, one.value, SOURCE_SESSION, is_free ? LEVEL_ERROR : LEVEL_SILENT);
    }
    if (one.kind == EMPTY_PLACEHOLDER) create_placeholder(one.name);
  }
  CommitTransactionCommand();
  remove_placeholders(list);
  collect_settings();
}

// Sets the name as a startup message does, so that RESET returns to it.
void restore_application(const char *name) {
  static struct bytes known;
  if (!update(&known, &(struct bytes){(char *)name, strlen(name) + 1})) return;
  set_config_option("application_name", name, BY_USER, SOURCE_STARTUP, 0, true, LEVEL_ERROR, false);
  distrusted |= with_results;
}

// MARK: The defaults of a role and a database

static bool has_default(const struct variable *one) {
  return one->context == BY_USER && one->reset_source < SOURCE_STARTUP && !is_among(one->name, unreported)
    && strcmp(one->name, "application_name") != 0;
}

// In this list, the kind of a setting is the source of its value.
void collect_defaults(struct bytes *list) {
  refresh();
  FOR_EACH_VARIABLE(one, variables) {
    if (has_default(one)) append_setting(list, (char)one->source, one->name, value_of(one->name));
  }
}

static void adopt_default(struct setting wanted) {
  struct variable *one = find_variable(wanted.name);
  if ((uint8_t)wanted.kind >= SOURCE_STARTUP || (one && !has_default(one))) return;
  if (one && wanted.value && strcmp(wanted.value, value_of(one->name)) == 0) return;
  StartTransactionCommand();
  if (one) {
    // The server ignores a value whose source ranks below that of the present value.
    one->reset_source = SOURCE_DEFAULT;
    set(one->name, NULL, SOURCE_SESSION, LEVEL_ERROR);
  }
  set(wanted.name, wanted.value, wanted.kind, LEVEL_SILENT);
  CommitTransactionCommand();
}

// Undoes the effects of each ALTER ROLE or ALTER DATABASE since `list` was collected.
void adopt_defaults(struct bytes list) {
  static struct bytes own;
  own.length = own.cursor = 0;
  collect_defaults(&own);
  for (struct setting one; read_setting(&own, &one);) {
    if (one.kind >= SOURCE_ALL_ROLES && one.kind < SOURCE_STARTUP) adopt_default(find_setting(list, one.name));
  }
  for (struct setting one; read_setting(&list, &one);) {
    if (one.kind >= SOURCE_ALL_ROLES) adopt_default(one);
  }
  distrust_caches();
}

// MARK: The beginning of a session

static bool (*check_buffers)(int *, void **, int);

// The server refuses to change temp_buffers once any client has used a temporary table.
static bool check_own_buffers(int *value, void **extra, int source) {
  return !has_temporary_objects || check_buffers(value, extra, source);
}

// `extra` says whether the value is new, and not one that a rollback restores.
static void assign_seed(double value, void *extra) {
  if (*(int *)extra) pin_permanently("a random seed");
  assign_random_seed(value, extra);
}

bool is_proxy_connection(void) {
  if (strcmp(value_of("borealis.proxy"), "1") != 0) return false;
  if (layout->version > 15 && !(table = find_table("GUC hash table", sizeof(char *)))) return false;
  struct variable *request = find_variable("borealis.proxy");
  return request && is_placeholder(request) && request->reset_source == SOURCE_STARTUP;
}

bool begin_settings(void) {
  char *seed = (char *)find_variable("seed"), *buffers = (char *)find_variable("temp_buffers");
  encoding = find_variable("client_encoding"), string_syntax = find_variable("standard_conforming_strings");
  if (seed == NULL || buffers == NULL || encoding == NULL || string_syntax == NULL) return false;
  void **assign = (void **)(seed + layout->assign_offset);
  void **check = (void **)(buffers + layout->check_offset);
  if (*assign != (void *)assign_random_seed || *check == NULL) return false;
  check_buffers = *check;
  *check = check_own_buffers;
  *assign = assign_seed;
  RegisterXactCallback(note_transaction, NULL);
  return true;
}
