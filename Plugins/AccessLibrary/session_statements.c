// Hides the prepared statements of earlier clients from SQL, and reports those that SQL deallocates.
//
// The statements stay on the connection, so that the proxy can use them for other clients that have prepared the same
// text. Such an *inherited* statement is marked with the time 0.
#include "session.h"

SERVER sql_function pg_prepared_statement;
SERVER void DropAllPreparedStatements(void), DropCachedPlan(void *), pg_re_throw(void), *palloc(size_t);

static bool has_new, has_inherited, may_have_sql;

static struct table *statements(void) {
  static struct table *table;
  return table ?: (table = find_table("Prepared Queries", sizeof((struct prepared *)0)->name));
}

void note_parse(void) { has_new = true; }

void inherit_statements(bool drops_all) {
  if (drops_all) DropAllPreparedStatements(), has_inherited = false;
  struct table *table = has_new ? statements() : NULL;
  FOR_EACH_ENTRY(struct prepared, one, table) one->time = 0, has_inherited = true;
  has_new = false;
}

bool has_sql_statements(void) {
  struct table *table = may_have_sql ? statements() : NULL;
  may_have_sql = false;
  FOR_EACH_ENTRY(struct prepared, one, table) may_have_sql |= one->is_from_sql;
  return may_have_sql;
}

static void run_without_inherited(void (*body)(void *), void *argument) {
  if (!has_inherited) return body(argument);
  struct table *table = statements();
  struct prepared *hidden = palloc(hash_get_num_entries(table) * sizeof *hidden);
  int count = 0;
  FOR_EACH_ENTRY(struct prepared, one, table) {
    if (one->time != 0) continue;
    hidden[count++] = *one;
    hash_search(table, one->name, TABLE_REMOVE, NULL);
  }
  bool is_done = attempt(body, argument);
  for (struct prepared *one = hidden; one < hidden + count; one++) {
    // The body may have deallocated all statements, or prepared one with the same name.
    bool is_gone = true;
    struct prepared *entry = has_inherited ? hash_search(table, one->name, TABLE_ENTER, &is_gone) : NULL;
    if (is_gone) DropCachedPlan(one->plan);
    else *entry = *one;
    if (is_gone && entry) send_report('d', one->name, strlen(one->name));
  }
  if (!is_done) pg_re_throw();
  pfree(hidden);
}

void run_with_own_statements(const char *tag, const struct named_statement *node, void (*body)(void *), void *argument) {
  // A prepared DEALLOCATE can free its own parse node.
  char name[64] = "";
  if (strcmp(tag, "DEALLOCATE") == 0) snprintf(name, sizeof name, "%s", node->name);
  may_have_sql |= strcmp(tag, "PREPARE") == 0;
  if (is_among(tag, "PREPARE EXECUTE DEALLOCATE EXPLAIN ") || strcmp(tag, "CREATE TABLE AS") == 0) {
    run_without_inherited(body, argument);
  } else {
    body(argument);
  }
  if (*name) send_report('d', name, strlen(name));
  if (strcmp(tag, "DEALLOCATE ALL") == 0 || strcmp(tag, "DISCARD ALL") == 0) {
    has_inherited = false;
    send_report('a', NULL, 0);
  }
}

static void list_all(void *call) { pg_prepared_statement(call); }

// The function returns its rows through `call`.
static uintptr_t list_own(struct call *call) {
  run_without_inherited(list_all, call);
  return 0;
}

bool install_statements(void) { return replace_builtin("pg_prepared_statement", list_own); }
