// The audit plugin that keeps a MariaDB reader from differing from its writer.
//
// On the writer, it logs the session's settings before each statement that can change a table with generated columns.
// In a replication thread, it applies those settings, and on a reader it stops before a change of a table that is
// versioned by transaction IDs.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "mysql_guards.h"

// The numbers and the structures are those of plugin_audit.h in the interface version 3.2.
enum { GENERAL_EVENTS = 0, TABLE_EVENTS = 15, STATEMENT_LOGGED = 0, STATEMENT_ENDED = 3, LOCKED = 0, CREATED = 1 };
enum { CREATE_TABLE_COMMAND = 1 };
struct text { const char *bytes; size_t length; };
struct general_event {
  unsigned kind;
  int error;
  unsigned long connection;
  struct { const char *bytes; unsigned length; } user, command, statement;
};
struct table_event {
  unsigned kind;
  unsigned long connection;
  const char *client[7];
  struct text database, table, new_database, new_table;
  int is_read_only;
};

static int is_reader, is_started;
static void *time_zone;
static void *(*current_session)(void);
static int (*is_replication_thread)(void *), (*command_of)(void *);
static _Bool (*can_change_rows)(void *);
static unsigned (*build_path)(char *, size_t, const char *, const char *, const char *, unsigned);

// MARK: Tables with generated columns

// Reads a table's definition file, whose last section lists the expressions; returns 1 if it cannot tell.
static int read_has_generated_column(const struct table_event *event) {
  enum { HEADER_BYTES = 64, SECTION_SIZE = 286, SECTION_HEADER_BYTES = 16, ENTRY_HEADER_BYTES = 6, LAST_GENERATED_KIND = 1 };
  char path[PATH_MAX];
  build_path(path, sizeof path - 1, event->database.bytes, event->table.bytes, ".frm", 0);
  int file = open(path, O_RDONLY | O_CLOEXEC), has_column = 1;
  struct stat status;
  if (file < 0) return 1;
  size_t size = fstat(file, &status) == 0 ? (size_t)status.st_size : 0;
  uint8_t *bytes = size > HEADER_BYTES ? malloc(size) : NULL;
  if (bytes != NULL && read(file, bytes, size) == (ssize_t)size) {
    size_t at = HEADER_BYTES + (size_t)(bytes[4] | bytes[5] << 8);
    at = at + 4 <= size ? (size_t)(bytes[at] | bytes[at + 1] << 8 | bytes[at + 2] << 16) + SECTION_SIZE : size;
    size_t section = at + 2 <= size ? (size_t)(bytes[at] | bytes[at + 1] << 8) : size;
    at = section == 0 ? size : section < size ? size - section + SECTION_HEADER_BYTES : size + 1;
    // An entry has its kind, its column, the lengths of its expression and of its name, and then these two.
    while (at + ENTRY_HEADER_BYTES <= size && bytes[at] > LAST_GENERATED_KIND) {
      at += ENTRY_HEADER_BYTES + (size_t)(bytes[at + 3] | bytes[at + 4] << 8) + bytes[at + 5];
    }
    has_column = at != size;
  }
  free(bytes);
  close(file);
  return has_column;
}

// Changes whenever the server logs DDL, which it does before the statement releases its lock on the table.
static uint64_t definitions_version;

static int has_generated_column(const struct table_event *event) {
  // Each entry is a hash of the table's name and of `definitions_version`, with the answer in its lowest bit.
  static uint64_t cache[4096];
  uint64_t hash = 14695981039346656037ull ^ __atomic_load_n(&definitions_version, __ATOMIC_ACQUIRE) << 8;
  for (const struct text *name = &event->database; name <= &event->table; name++) {
    for (size_t at = 0; at <= name->length; at++) hash = (hash ^ (uint8_t)name->bytes[at]) * 1099511628211ull;
  }
  uint64_t *slot = &cache[(hash >> 32) % (sizeof cache / sizeof *cache)], entry = __atomic_load_n(slot, __ATOMIC_RELAXED);
  if ((entry | 1) != (hash | 1)) {
    entry = (hash & ~1ull) | (uint64_t)read_has_generated_column(event);
    __atomic_store_n(slot, entry, __ATOMIC_RELAXED);
  }
  return entry & 1;
}

// MARK: The writer

// Returns whether any session has changed rows under other than the built-in settings. Until then, no event is needed.
static int has_seen_other_settings(void *session) {
  static int has_seen;
  if (__atomic_load_n(&has_seen, __ATOMIC_RELAXED)) return 1;
  if (strcmp(shown_value(time_zone, session), "SYSTEM") == 0 && !needs_named_settings(row_settings_of(session))) return 0;
  __atomic_store_n(&has_seen, 1, __ATOMIC_RELAXED);
  return 1;
}

void note_mariadb_ddl(void) { __atomic_add_fetch(&definitions_version, 1, __ATOMIC_RELEASE); }

void *mariadb_session(void) { return is_started && !is_reader ? current_session() : NULL; }

static void on_writer(void *session, const struct table_event *event) {
  // Another thread can sync the events of CREATE TABLE ... SELECT.
  if (event->kind == CREATED) begin_ddl(session);
  if (event->kind != LOCKED || event->is_read_only || strcmp(event->database.bytes, "mysql") == 0) return;
  if (!can_change_rows(session) || command_of(session) == CREATE_TABLE_COMMAND) return;
  if (has_seen_other_settings(session) && has_generated_column(event)) log_row_settings(session);
}

// MARK: Replication threads

// Whether this thread's statement can have failed without an error, as OPTIMIZE and REPAIR do.
static __thread int may_have_failed;
// Whether this thread's transaction has a savepoint, whose settings must stay until the transaction ends.
static __thread int has_savepoint;

static void after_replicated_statement(void *session, const char *text, size_t length) {
  has_savepoint |= length > 9 && strncmp(text, "SAVEPOINT", 9) == 0;
  if (has_savepoint) adopt_row_settings(session, text, length);
  else restore_row_settings(session);
  may_have_failed |= is_reader && (statement_contains(session, "optimize") || statement_contains(session, "repair"));
}

static void on_replication(void *session, const struct table_event *event) {
  if (event->kind != LOCKED || event->is_read_only || strcmp(event->database.bytes, "mysql") != 0) return;
  if (strcmp(event->table.bytes, "gtid_slave_pos") == 0) {
    // The server records the end of each transaction in this table, and the start of an ALTER TABLE in two phases.
    if (has_savepoint) restore_row_settings(session);
    if (may_have_failed) stop_unless_allowed("#refusal-check", event->connection);
    may_have_failed = has_savepoint = 0;
  } else if (is_reader && strcmp(event->table.bytes, "transaction_registry") == 0) {
    // The transaction has changed a table that is versioned by transaction IDs, and is about to commit.
    stop_unless_allowed("#versioned-check", event->connection);
  }
}

// MARK: The plugin

static void notify(void *session, unsigned class, const void *event) {
  const struct general_event *general = event;
  if (session == NULL) return;
  if (class == TABLE_EVENTS) {
    if (is_replication_thread(session)) on_replication(session, event);
    if (!is_reader) on_writer(session, event);
  } else if (general->kind == STATEMENT_ENDED) {
    end_ddl(session);
  } else if (general->kind == STATEMENT_LOGGED && is_replication_thread(session)) {
    after_replicated_statement(session, general->statement.bytes, general->statement.length);
  }
}

static void ignore(void *session, unsigned class, const void *event) {}

static struct {
  int version;
  void (*release)(void *);
  void (*notify)(void *, unsigned, const void *);
  unsigned long classes;
} audit = {0x0302, end_ddl, notify, 1 << GENERAL_EVENTS | 1 << TABLE_EVENTS};

void *mariadb_guards_audit(void) {
  if (getenv("BOREALIS_GUARDS_READERS") == NULL || !find_server_functions() || !is_mariadb) return NULL;
  is_reader = getenv("BOREALIS_IS_READER") != NULL;
  current_session = dlsym(RTLD_DEFAULT, "_current_thd");
  is_replication_thread = dlsym(RTLD_DEFAULT, "thd_is_slave");
  command_of = dlsym(RTLD_DEFAULT, "thd_sql_command");
  can_change_rows = dlsym(RTLD_DEFAULT, "thd_sqlcom_can_generate_row_events");
  build_path = dlsym(RTLD_DEFAULT, "_Z20build_table_filenamePcmPKcS1_S1_j");
  return current_session && is_replication_thread && command_of && can_change_rows && build_path ? &audit : NULL;
}

int start_mariadb_guards(void *plugin) {
  time_zone = find_variable("time_zone");
  prepare_ddl_settings();
  prepare_row_settings();
  // MariaDB 12 has changed the structure of table events, and still loads a plugin of this interface version.
  const char *version = dlsym(RTLD_DEFAULT, "server_version");
  if (version == NULL || atoi(version) >= 12) audit.notify = ignore;
  is_started = 1;
  return 0;
}
