// The audit plugin that keeps a MySQL reader from differing from its writer because of session settings.
//
// On the writer, it notes the settings of DDL, and logs those of rows wherever the transaction's BEGIN does not have
// them. In a replication thread, it applies the settings that the writer has logged.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "mysql_guards.h"

// The numbers and the structures are those of plugin_audit.h.
enum { GENERAL_EVENTS = 0, TABLE_EVENTS = 4, QUERY_EVENTS = 9, EVENT_CLASSES = 13 };
enum { COMMAND_END = 8, START = 1, NESTED_START = 2, END = 4, NESTED_END = 8, INSERT = 2, UPDATE = 4, DELETE = 8 };
struct text { const char *bytes; size_t length; };
struct query_event { int kind, status; unsigned long connection; int command; struct text statement; };
struct table_event { int kind; unsigned long connection; int command; };

static const struct text *command_names;
static int is_reader;
static _Bool (*has_logged_changes)(void *);
static int (*is_replication_thread)(void *);

// Returns whether a command's name is in a list, which has a space before and after each name.
static int is_among(int command, const char *list) {
  const struct text name = command_names[command];
  for (const char *at = list; name.length > 0 && (at = strstr(at, name.bytes)) != NULL; at++) {
    if (at[-1] == ' ' && at[name.length] == ' ') return 1;
  }
  return 0;
}
#define DEFINING " alter_table create_index create_table create_view drop_index optimize repair truncate "
#define SAVEPOINTS " rollback_to_savepoint savepoint "

// MARK: The settings of rows

// The statement that this thread runs for a client or a procedure. The statements of its triggers and functions begin
// while it is open, and the server does not report their end.
static __thread struct { int is_open, is_writing; struct row_settings settings; } outer;
// The statement that has begun last.
static __thread struct { int command, is_inner, is_writing; } current;
// The settings that a replica has after the transaction's events so far. Once the transaction has had different ones, a
// rollback can remove the event that has carried them, so they are logged again for each statement.
static __thread struct { struct row_settings settings; int is_mixed; } logged;

static int is_logged(struct row_settings now) {
  const struct row_settings *known = &logged.settings;
  return now.time_zone == known->time_zone && now.locale == known->locale && now.sql_mode == known->sql_mode
    && now.division_digits == known->division_digits && now.encryption_mode == known->encryption_mode;
}

// This event follows the hint SET_VAR, and precedes the statement's first row.
static void before_write(void *session, const struct table_event *event) {
  // The event also occurs for each further table, and when a statement is only prepared.
  if (!outer.is_open || current.is_writing || current.command != event->command) return;
  if (is_among(event->command, DEFINING)) return;
  current.is_writing = 1;
  struct row_settings now = row_settings_of(session);
  int is_first = !has_logged_changes(session);
  if (current.is_inner && outer.is_writing) {
    // No event tells when the rows of the outer statement continue, so its settings stay in effect. A trigger has the
    // SQL mode of its creation, which the BEGIN before its first row would carry.
    if (!is_first || is_logged(now)) return;
    set_row_settings(session, outer.settings);
    log_row_settings(session);
    set_row_settings(session, now);
    logged.is_mixed = 1;
    return;
  }
  if (!current.is_inner) outer.is_writing = 1, outer.settings = now;
  logged.is_mixed = is_first ? needs_named_settings(now) : logged.is_mixed || !is_logged(now);
  logged.settings = now;
  if (logged.is_mixed) log_row_settings(session);
}

static void before_statement(void *session, const struct query_event *event) {
  log_time_zone(session);
  current.command = event->command, current.is_writing = 0;
  current.is_inner = event->kind == NESTED_START && outer.is_open;
  if (!current.is_inner) {
    outer.is_open = !is_among(event->command, " call_procedure execute_sql "), outer.is_writing = 0;
    end_ddl(session);
  }
  if (is_among(event->command, DEFINING)) begin_ddl(session);
  // These statements have query events of their own.
  if (is_among(event->command, SAVEPOINTS)) logged.is_mixed |= !is_logged(row_settings_of(session));
}

// MARK: The plugin

// The reader's mount asks the guard whenever an empty file grows. The server's working directory is its data directory.
int ask_reader_guard(const char *prefix, unsigned long connection) {
  char name[64];
  snprintf(name, sizeof name, "%s-%lu.ibd", prefix, connection);
  int file = open(name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (file < 0) return 0;
  int is_allowed = write(file, "", 1) == 1;
  close(file);
  unlink(name);
  return is_allowed;
}

// A plugin cannot make a commit fail. The thread therefore waits until its server is killed, which follows each refusal
// of `AlterationGuard`.
void stop_unless_allowed(const char *prefix, unsigned long connection) {
  if (ask_reader_guard(prefix, connection)) return;
  for (;;) pause();
}

// Asks the guard about the settings of DDL. The text is passed in a file, because the process list can lack it.
static int may_repeat(const struct query_event *event) {
  char name[64];
  snprintf(name, sizeof name, "#ddl-check-%lu.sql", event->connection);
  int file = open(name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  int is_written = write(file, event->statement.bytes, event->statement.length) == (ssize_t)event->statement.length;
  int is_allowed = close(file) == 0 && is_written && ask_reader_guard("#ddl-check", event->connection);
  unlink(name);
  return is_allowed;
}

// Returns whether a replication thread may run a statement.
static int before_replication(void *session, const struct query_event *event) {
  if (is_among(event->command, SAVEPOINTS)) adopt_row_settings(session, event->statement.bytes, event->statement.length);
  else restore_row_settings(session);
  // Only the stopwords affect TRUNCATE, and the guard notices the new files of a full-text index.
  return !is_reader || !is_among(event->command, DEFINING) || is_among(event->command, " truncate ") || may_repeat(event);
}

static int notify(void *session, int class, const void *event) {
  const struct query_event *query = event;
  int is_start = class == QUERY_EVENTS && query->kind & (START | NESTED_START);
  if (is_start && is_replication_thread(session) && !before_replication(session, query)) return 1;
  if (is_reader) {
    // OPTIMIZE and REPAIR, also of a partition, report a failure as a row, so replication would continue after a refusal.
    if (class == QUERY_EVENTS && !is_start && is_replication_thread(session)
      && is_among(query->command, query->status == 0 ? " alter_table optimize repair " : " optimize repair ")) {
      stop_unless_allowed("#refusal-check", query->connection);
    }
    return 0;
  }
  // DDL that is not atomic reaches the binary log only after its end event, and before the event of the client's command.
  if (class == GENERAL_EVENTS) end_ddl(session);
  else if (class == TABLE_EVENTS) before_write(session, event);
  else if (is_start) before_statement(session, query);
  else outer.is_open = 0;
  return 0;
}

static struct {
  int version;
  void (*release)(void *);
  int (*notify)(void *, int, const void *);
  unsigned long masks[EVENT_CLASSES];
} audit = {
  0x0401, end_ddl, notify,
  {[GENERAL_EVENTS] = COMMAND_END, [TABLE_EVENTS] = INSERT | UPDATE | DELETE,
   [QUERY_EVENTS] = START | NESTED_START | END | NESTED_END}};

void *mysql_guards_audit(void) {
  if (getenv("BOREALIS_GUARDS_READERS") == NULL || !find_server_functions() || is_mariadb) return NULL;
  is_reader = getenv("BOREALIS_IS_READER") != NULL;
  command_names = dlsym(RTLD_DEFAULT, "sql_statement_names");
  has_logged_changes = dlsym(RTLD_DEFAULT, "_Z29trans_has_updated_trans_tablePK3THD");
  is_replication_thread = dlsym(RTLD_DEFAULT, "_Z16thd_slave_threadPK3THD");
  return command_names && has_logged_changes && is_replication_thread ? &audit : NULL;
}

int start_mysql_guards(void *plugin) {
  prepare_ddl_settings();
  prepare_row_settings();
  return 0;
}
