// SQLite's API, with wrappers for the variadic functions and the macros that Swift cannot import.
#ifndef BOREALIS_SQLITE_H
#define BOREALIS_SQLITE_H

#include <sqlite3.h>

#if SQLITE_VERSION_NUMBER < 3037000
#error "Borealis needs SQLite 3.37 or later"
#endif

// What SQLite allocates for a file of our VFS: `object` is an unmanaged reference to a Swift object.
typedef struct borealis_sqlite_file {
  sqlite3_file base;
  void *object;
} borealis_sqlite_file;

static inline char *borealis_sqlite_text(const char *text) { return sqlite3_mprintf("%s", text); }

static inline void borealis_sqlite_log(int code, const char *message) { sqlite3_log(code, "%s", message); }

// Enables URI file names for all connections of the process. This fails once SQLite is initialized.
static inline int borealis_sqlite_enable_uris(void) { return sqlite3_config(SQLITE_CONFIG_URI, 1); }

static inline void borealis_sqlite_result_text(sqlite3_context *c, const char *text, int count) {
  sqlite3_result_text(c, text, count, SQLITE_TRANSIENT);
}

static inline void borealis_sqlite_result_bytes(sqlite3_context *c, const void *bytes, int count, int is_text) {
  if (is_text) sqlite3_result_text(c, count ? bytes : "", count, SQLITE_TRANSIENT);
  else sqlite3_result_blob(c, count ? bytes : "", count, SQLITE_TRANSIENT);
}

// Registers a function that SQLite calls for each new connection of this process, before `sqlite3_open` returns.
typedef int (*borealis_sqlite_opened)(sqlite3 *, char **, const struct sqlite3_api_routines *);
static inline int borealis_sqlite_on_open(borealis_sqlite_opened function) {
#if defined(__APPLE__)
  return SQLITE_MISUSE;  // Apple's SQLite does not support automatic extensions.
#else
  return sqlite3_auto_extension((void (*)(void))function);
#endif
}

// Returns the name of a connection's database by its index, or NULL after the last. Before 3.39, only "main" is known.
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
