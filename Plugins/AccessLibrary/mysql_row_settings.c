// Carries the settings under which the writer has computed generated columns to the servers that apply its rows.
//
// A replica computes those columns again, but row events have no settings. A query event has the time zone, the locale
// and the SQL mode, and they stay in effect for the rows after it. The writer therefore logs a SAVEPOINT, which every
// consumer of a binary log accepts within a transaction. Its name has the two settings that no event carries.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <string.h>

#include "mysql_guards.h"

#define SAVEPOINT_FORMAT "SAVEPOINT `borealis_settings_%u_%u`"
enum { DEFAULT_DIVISION_DIGITS = 4, DIVISION_DIGITS_MAX = 38, ENCRYPTION_MODE_MAX = 17, STATEMENT_EVENT = 1 };

static void *division, *encryption, *time_zone, *locale, *sql_mode;
// The distance of MariaDB's time zone from div_precision_increment, which is the same in the values of a session.
static ptrdiff_t mariadb_zone_distance;
static int (*write_query)(void *, int, const char *, size_t, _Bool, _Bool, _Bool, int);
static int (*flush_rows)(void *, _Bool, _Bool);
static void (*use_time_zone)(void *, void *, void *);

void prepare_row_settings(void) {
  division = find_variable("div_precision_increment");
  write_query = dlsym(RTLD_DEFAULT, "_ZN3THD12binlog_queryENS_22enum_binlog_query_typeEPKcmbbbi");
  flush_rows = dlsym(RTLD_DEFAULT, "_ZN3THD31binlog_flush_pending_rows_eventEbb");
  // These methods of NOW() mark the session's time zone as used, and do not access their object.
  use_time_zone = dlsym(
    RTLD_DEFAULT,
    is_mariadb ? "_ZN19Item_func_now_local17store_now_in_TIMEEP3THDP13st_mysql_time" : "_ZN19Item_func_now_local9time_zoneEv");
  if (!is_mariadb) {
    encryption = find_variable("block_encryption_mode"), time_zone = find_variable("time_zone");
    locale = find_variable("lc_time_names"), sql_mode = find_variable("sql_mode");
    return;
  }
  // MariaDB has no function for the address of the time zone. While plugins are loaded, that zone is still SYSTEM.
  void **globals = dlsym(RTLD_DEFAULT, "global_system_variables"), **system_zone = dlsym(RTLD_DEFAULT, "my_tz_SYSTEM");
  for (int i = 0; globals && system_zone && i < 256 && mariadb_zone_distance == 0; i++) {
    if (globals[i] == *system_zone) mariadb_zone_distance = (char *)&globals[i] - (char *)global_storage(division);
  }
}

static const void **mariadb_zone_beside(void *digits) { return (const void **)((char *)digits + mariadb_zone_distance); }

int has_own_time_zone(void *session) {
  return mariadb_zone_distance == 0
    || *mariadb_zone_beside(session_storage(division, session)) != *mariadb_zone_beside(global_storage(division));
}

struct row_settings row_settings_of(void *session) {
  struct row_settings settings = {.division_digits = *(uint32_t *)session_storage(division, session)};
  // MariaDB refuses to index or to store an expression that depends on the other settings.
  if (is_mariadb) return settings;
  settings.encryption_mode = *(uint32_t *)session_storage(encryption, session);
  settings.time_zone = *(void **)session_storage(time_zone, session);
  settings.locale = *(void **)session_storage(locale, session);
  settings.sql_mode = *(uint64_t *)session_storage(sql_mode, session);
  return settings;
}

static void set_named_settings(void *session, struct row_settings settings) {
  *(uint32_t *)session_storage(division, session) = settings.division_digits;
  if (encryption != NULL) *(uint32_t *)session_storage(encryption, session) = settings.encryption_mode;
}

void set_row_settings(void *session, struct row_settings settings) {
  set_named_settings(session, settings);
  *(const void **)session_storage(time_zone, session) = settings.time_zone;
  *(const void **)session_storage(locale, session) = settings.locale;
  *(uint64_t *)session_storage(sql_mode, session) = settings.sql_mode;
}

int needs_named_settings(struct row_settings settings) {
  // A replication thread keeps the global values from the time of its start.
  static int has_had_other_globals;
  if (*(uint32_t *)global_storage(division) != DEFAULT_DIVISION_DIGITS
    || (encryption != NULL && *(uint32_t *)global_storage(encryption) != 0)) {
    __atomic_store_n(&has_had_other_globals, 1, __ATOMIC_RELAXED);
  }
  return settings.division_digits != DEFAULT_DIVISION_DIGITS || settings.encryption_mode != 0
    || __atomic_load_n(&has_had_other_globals, __ATOMIC_RELAXED);
}

void log_time_zone(void *session) {
  uint64_t now[16];
  if (use_time_zone != NULL) use_time_zone(now, session, now);
}

void log_row_settings(void *session) {
  if (write_query == NULL || flush_rows == NULL) return;
  struct row_settings settings = row_settings_of(session);
  char text[64];
  int length = snprintf(text, sizeof text, SAVEPOINT_FORMAT, settings.division_digits, settings.encryption_mode);
  log_time_zone(session);
  // Within a function, the rows so far must end their statement, as they do before a user's SAVEPOINT. If a write to the
  // log's cache fails, the server fails the transaction.
  if (flush_rows(session, 1, 1) == 0) write_query(session, STATEMENT_EVENT, text, (size_t)length, 1, 0, 1, 0);
}

// The values that this replication thread had before it adopted those of a savepoint.
static __thread struct { void *session; struct row_settings settings; } own;

void adopt_row_settings(void *session, const char *statement, size_t length) {
  char text[64] = "";
  struct row_settings named;
  if (statement == NULL || length >= sizeof text) return;
  memcpy(text, statement, length);
  // A client can give its own savepoint such a name, so the numbers are checked.
  if (sscanf(text, SAVEPOINT_FORMAT, &named.division_digits, &named.encryption_mode) != 2
    || named.division_digits > DIVISION_DIGITS_MAX || named.encryption_mode > ENCRYPTION_MODE_MAX) return;
  if (own.session != session) own.session = session, own.settings = row_settings_of(session);
  set_named_settings(session, named);
}

void restore_row_settings(void *session) {
  if (own.session == session) set_named_settings(session, own.settings);
  own.session = NULL;
  // MariaDB has no BEGIN event, so a transaction would begin with the time zone of the thread's previous one.
  if (mariadb_zone_distance != 0) {
    *mariadb_zone_beside(session_storage(division, session)) = *mariadb_zone_beside(global_storage(division));
  }
}
