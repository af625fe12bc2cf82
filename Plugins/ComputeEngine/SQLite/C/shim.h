// SQLite, with what Swift cannot say: variadic functions and macros that cast.
#ifndef BOREALIS_SQLITE_H
#define BOREALIS_SQLITE_H

#include <sqlite3.h>

// What SQLite allocates for a file of our VFS: `object` is an unmanaged reference to a Swift object.
typedef struct borealis_sqlite_file {
  sqlite3_file base;
  void *object;
} borealis_sqlite_file;

static inline char *borealis_sqlite_text(const char *text) { return sqlite3_mprintf("%s", text); }

static inline void borealis_sqlite_log(int code, const char *message) { sqlite3_log(code, "%s", message); }

// URIs for everybody; refused once the library has begun.
static inline int borealis_sqlite_enable_uris(void) { return sqlite3_config(SQLITE_CONFIG_URI, 1); }

static inline void borealis_sqlite_result_text(sqlite3_context *c, const char *text, int count) {
  sqlite3_result_text(c, text, count, SQLITE_TRANSIENT);
}

static inline void borealis_sqlite_result_bytes(sqlite3_context *c, const void *bytes, int count, int is_text) {
  if (is_text) sqlite3_result_text(c, count ? bytes : "", count, SQLITE_TRANSIENT);
  else sqlite3_result_blob(c, count ? bytes : "", count, SQLITE_TRANSIENT);
}

// Has a function called with each connection that this process opens from now on, before its program gets it.
typedef int (*borealis_sqlite_opened)(sqlite3 *, char **, const struct sqlite3_api_routines *);
static inline int borealis_sqlite_on_open(borealis_sqlite_opened function) {
#if defined(__APPLE__)
  return SQLITE_MISUSE;  // Apple's library has no such thing.
#else
  return sqlite3_auto_extension((void (*)(void))function);
#endif
}

// The name of a connection's database by its number; NULL behind the last. Libraries before 3.39 tell only the first.
static inline const char *borealis_sqlite_database_name(sqlite3 *connection, int number) {
#if SQLITE_VERSION_NUMBER >= 3039000
  return sqlite3_db_name(connection, number);
#else
  return number == 0 ? "main" : 0;
#endif
}

static inline int borealis_sqlite_bind_text(sqlite3_stmt *s, int i, const char *text, int count) {
  return sqlite3_bind_text(s, i, text, count, SQLITE_TRANSIENT);
}

static inline int borealis_sqlite_bind_blob(sqlite3_stmt *s, int i, const void *bytes, int count) {
  return count == 0 ? sqlite3_bind_zeroblob(s, i, 0) : sqlite3_bind_blob(s, i, bytes, count, SQLITE_TRANSIENT);
}

#endif
