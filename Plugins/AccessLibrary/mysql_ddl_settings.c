// Tells readers under which settings the writer has run its DDL, as far as the binary log does not carry them.
//
// The status variable Borealis_guards_logged has three words for each setting: its name, a hash of its value in the
// latest DDL, and the position in the binary log of the last DDL that had another value. Borealis_guards_session has
// the same form, and the hashes of the session that asks. `DDLSettings` compares the two.
//
// A statement is recorded just before the binary log is synced, and so before a reader can receive it. Statements that
// fail, that concern temporary tables or that are still running are thus left out.
#define _GNU_SOURCE
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "mysql_guards.h"

// MARK: The settings of a session

enum form { FLAG, NUMBER, TEXT, TEXT_POINTER, SQL_MODE, TWO_PHASES };
static struct { const char *name; enum form form; void *variable; } settings[] = {
  {"alter_algorithm", TEXT},
  {"binlog_alter_two_phase", TWO_PHASES},
  {"block_encryption_mode", TEXT},
  {"default_storage_engine", TEXT},
  {"default_week_format", NUMBER},
  {"div_precision_increment", NUMBER},
  {"innodb_compression_default", FLAG},
  {"innodb_default_encryption_key_id", NUMBER},
  {"innodb_default_row_format", TEXT},
  {"innodb_ft_enable_stopword", FLAG},
  {"innodb_ft_server_stopword_table", TEXT_POINTER},
  {"innodb_ft_user_stopword_table", TEXT_POINTER},
  {"mysql56_temporal_format", FLAG},
  {"old_alter_table", FLAG},
  {"old_mode", TEXT},
  {"sql_mode", SQL_MODE},
};
enum { SETTING_COUNT = sizeof settings / sizeof *settings };
struct hashes { uint32_t of[SETTING_COUNT]; };
static void *thread_id_variable, *invisible_key_variable;

void prepare_ddl_settings(void) {
  for (int i = 0; i < SETTING_COUNT; i++) {
    // On MariaDB, old_alter_table is another name of alter_algorithm.
    if (!is_mariadb || strcmp(settings[i].name, "old_alter_table") != 0) {
      settings[i].variable = find_variable(settings[i].name);
    }
  }
  thread_id_variable = find_variable("pseudo_thread_id");
  invisible_key_variable = find_variable("sql_generate_invisible_primary_key");
}

// Returns the ID that the events of a session have.
static uint32_t thread_id_of(void *session) { return *(uint32_t *)shown_value(thread_id_variable, session); }

// The binary log carries the SQL mode. For some forms of CREATE TABLE, however, the server logs the output of SHOW
// CREATE TABLE, from which these modes omit options such as the character set. Returns whether that can happen.
static int omits_options(void *session, const char *mode) {
  static const char *const parts[] = {"_OPTIONS", "DB2", "MAXDB", "MSSQL", "MYSQL", "ORACLE", "POSTGRESQL"};
  int is_omitting = 0;
  for (const char *at = mode; (at = strstr(at, "ANSI")) != NULL; at++) is_omitting |= at[4] != '_';
  for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) is_omitting |= strstr(mode, parts[i]) != NULL;
  return is_omitting && statement_contains(session, "create")
    && (statement_contains(session, "select") || statement_contains(session, "like")
      || (invisible_key_variable != NULL && *(uint8_t *)shown_value(invisible_key_variable, session)));
}

static struct hashes hashes_of(void *session) {
  struct hashes hashes = {{0}};
  for (int i = 0; i < SETTING_COUNT; i++) {
    const uint8_t *value = settings[i].variable ? shown_value(settings[i].variable, session) : NULL;
    if (value != NULL && settings[i].form == TEXT_POINTER) value = *(const uint8_t **)value;
    if (value == NULL) continue;
    if (settings[i].form == SQL_MODE) hashes.of[i] = (uint32_t)omits_options(session, (const char *)value);
    // MariaDB logs the first phase of an ALTER TABLE without the time zone.
    if (settings[i].form == TWO_PHASES) hashes.of[i] = *value && has_own_time_zone(session);
    if (settings[i].form >= SQL_MODE) continue;
    size_t size = settings[i].form == FLAG ? 1 : settings[i].form == NUMBER ? 4 : strlen((const char *)value);
    uint32_t hash = 2166136261u;  // FNV-1a
    for (size_t at = 0; at < size; at++) hash = (hash ^ value[at]) * 16777619u;
    hashes.of[i] = hash;
  }
  return hashes;
}

// MARK: Running statements

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct statement { void *session; uint32_t thread_id; struct hashes hashes; struct statement *next; } *running;
// Whether this thread has added a statement to `running`.
static __thread int has_statement;

void end_ddl(void *session) {
  if (!has_statement) return;
  has_statement = 0;
  pthread_mutex_lock(&lock);
  for (struct statement **link = &running, *found; (found = *link) != NULL;) {
    if (found->session != session) link = &found->next;
    else *link = found->next, free(found);
  }
  pthread_mutex_unlock(&lock);
}

void begin_ddl(void *session) {
  end_ddl(session);
  struct statement *statement = malloc(sizeof *statement);
  if (statement == NULL) abort();
  *statement = (struct statement){session, thread_id_of(session), hashes_of(session)};
  pthread_mutex_lock(&lock);
  statement->next = running, running = statement;
  pthread_mutex_unlock(&lock);
  has_statement = 1;
}

int is_ddl_running(void) { return __atomic_load_n(&running, __ATOMIC_ACQUIRE) != NULL; }

// MARK: Logged statements

// A position has the number of the file above these bits, and an offset within the event in them.
enum { OFFSET_BITS = 40 };
static struct { struct hashes hashes; uint64_t position, position_of_other[SETTING_COUNT]; } latest;

void forget_logged_ddl(void) {
  pthread_mutex_lock(&lock);
  memset(&latest, 0, sizeof latest);
  pthread_mutex_unlock(&lock);
}

static void record(const struct hashes *hashes, uint64_t position) {
  for (int i = 0; i < SETTING_COUNT; i++) {
    if (hashes->of[i] != latest.hashes.of[i]) latest.position_of_other[i] = latest.position;
  }
  latest.hashes = *hashes;
  if (position > latest.position) latest.position = position;
}

// The layout of a query event up to its status variables.
enum { TYPE = 4, SIZE = 9, END = 13, THREAD_ID = 19, DATABASE_LENGTH = 27, STATUS_LENGTH = 30, FIXED_BYTES = 32 };
enum { QUERY_EVENT = 2, COMPRESSED_QUERY_EVENT = 165 };

static uint32_t number_at(const uint8_t *at) { return at[0] | at[1] << 8 | at[2] << 16 | (uint32_t)at[3] << 24; }

// Returns whether the server has generated the statement of an event, and no setting affects it.
static int is_independent(int file, const uint8_t *event, off_t offset) {
  static const char *const prefixes[] = {"BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT ", "XA ", "DROP TABLE "};
  char text[16] = "";
  offset += FIXED_BYTES + (event[STATUS_LENGTH] | event[STATUS_LENGTH + 1] << 8) + event[DATABASE_LENGTH] + 1;
  if (event[TYPE] != QUERY_EVENT || pread(file, text, sizeof text - 1, offset) <= 0) return 0;
  for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
    if (strncmp(text, prefixes[i], strlen(prefixes[i])) == 0) return 1;
  }
  return 0;
}

static void record_event(int file, unsigned long file_number, const uint8_t *event, off_t offset, void *session) {
  uint32_t thread_id = number_at(event + THREAD_ID), size = number_at(event + SIZE), end = number_at(event + END);
  // Newer releases of MariaDB leave the end of an event within a transaction at 0.
  if (size < FIXED_BYTES || (end != (uint32_t)(offset + size) && end != 0)) return;
  int is_own = session != NULL && thread_id_of(session) == thread_id;
  if ((!is_own && !is_ddl_running()) || is_independent(file, event, offset)) return;
  note_mariadb_ddl();
  struct hashes own = is_own ? hashes_of(session) : (struct hashes){{0}};
  uint64_t position = (uint64_t)file_number << OFFSET_BITS | (uint64_t)(offset + FIXED_BYTES);
  pthread_mutex_lock(&lock);
  if (is_own) record(&own, position);
  for (struct statement *statement = running; statement != NULL; statement = statement->next) {
    if (statement->thread_id == thread_id) record(&statement->hashes, position);
  }
  pthread_mutex_unlock(&lock);
}

// A range can begin and end within an event, because MySQL writes the next group of transactions during a sync. The
// events are therefore recognized by their type, their end and their thread. If the values of a row look like such an
// event, a reader can only get a new server without need.
void record_logged_ddl(int file, unsigned long file_number, off_t start, off_t end, void *session) {
  static uint8_t bytes[1 << 16];
  off_t offset = start > FIXED_BYTES ? start - (FIXED_BYTES - 1) : 0;
  while (end - offset >= FIXED_BYTES) {
    ssize_t count = pread(file, bytes, end - offset < (off_t)sizeof bytes ? (size_t)(end - offset) : sizeof bytes, offset);
    if (count < FIXED_BYTES) return;
    for (const uint8_t *event = bytes; event + FIXED_BYTES <= bytes + count; event++, offset++) {
      if (event[TYPE] == QUERY_EVENT || event[TYPE] == COMPRESSED_QUERY_EVENT) {
        record_event(file, file_number, event, offset, session);
      }
    }
    // DDL that the calling thread has written itself is at the start of the range.
    if (!is_ddl_running()) return;
  }
}

// MARK: The status variables

// The numbers are those of plugin.h in both servers.
enum { SHOW_TEXT = 5, SHOW_FUNCTION = 8, BOTH_SCOPES = 3, SHOWN_BYTES_MAX = 1024 };

static void show(struct status_variable *shown, char *text, const struct hashes *hashes, const uint64_t *positions) {
  int length = text[0] = 0;
  for (int i = 0; hashes != NULL && i < SETTING_COUNT && length < SHOWN_BYTES_MAX; i++) {
    if (settings[i].variable == NULL) continue;
    length += snprintf(
      text + length, (size_t)(SHOWN_BYTES_MAX - length), "%s %" PRIx32 " %" PRIx64 " ", settings[i].name, hashes->of[i],
      positions ? positions[i] : 0);
  }
  shown->type = SHOW_TEXT, shown->value = text;
  if (!is_mariadb) shown->scope = BOTH_SCOPES;
}

static int show_logged(void *session, struct status_variable *shown, char *text) {
  pthread_mutex_lock(&lock);
  show(shown, text, latest.position != 0 ? &latest.hashes : NULL, latest.position_of_other);
  pthread_mutex_unlock(&lock);
  return 0;
}

static int show_session(void *session, struct status_variable *shown, char *text) {
  struct hashes hashes = hashes_of(session);
  show(shown, text, &hashes, NULL);
  return 0;
}

struct status_variable ddl_status_variables[] = {
  {"Borealis_guards_logged", show_logged, SHOW_FUNCTION, BOTH_SCOPES},
  {"Borealis_guards_session", show_session, SHOW_FUNCTION, BOTH_SCOPES},
  {NULL}};
