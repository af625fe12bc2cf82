// The parts of PostgreSQL's binary interface that the session reports use, and that are the same since version 15.
// Tests/EndToEnd/Operations/library_layout.c compares them with the headers of a server.
#include "layout.h"

enum { SAVED_BY_FUNCTION = 0, NEEDS_REPORT = 4 };
enum { TABLE_ENTER = 1, TABLE_REMOVE = 2, TABLE_WITH_BINARY_KEYS = 0x28 };
enum { ACCESS_CREATE = 0, ACCESS_SEARCH = 3, ACCESS_EXECUTE = 4, CONSTRAINT_CACHE = 19, CURRVAL = 1575, LASTVAL = 2559 };
enum { COLUMN_LANGUAGE = 5, COLUMN_VOLATILITY = 15, COLUMN_SYMBOL = 26, COLUMN_LIBRARY = 27 };
enum { LANGUAGE_INTERNAL = 12, LANGUAGE_C = 13, LANGUAGE_SQL = 14, SIGNALING_ROLE = 4200 };
enum { DEPENDENCIES = 2608, DEPENDENCIES_BY_REFERENCE = 2674, SCHEMAS = 2615, FUNCTION_CATALOG = 1255, OID_EQUALS = 184 };
enum { COLUMN_REFERENCED_CATALOG = 4, COLUMN_REFERENCED_OBJECT = 5, STRATEGY_EQUAL = 3, SHARED_LOCK = 1 };

// The first fields of config_generic and GucStack.
struct variable {
  char *name;
  int context, group;
  const char *summary, *details;
  int flags, type, status, source, reset_source, contexts[2], roles[2];
  struct prior_value { void *previous; int level, state; } *stack;
};
// The first fields of MemoryContextData.
struct memory { void *header[4]; struct memory *child, *previous, *next; const char *name, *identifier; };
// HASHCTL, HASH_SEQ_STATUS and ScanKeyData.
struct table_options { long sizes[4]; size_t key_size, entry_size; void *rest[8]; };
struct table_scan { void *fields[6]; };
struct scan_key { void *fields[9]; };
// PreparedStatement.
struct prepared { char name[64]; void *plan; bool is_from_sql; int64_t time; };
// NotifyStmt, whose first two fields are also those of DeallocateStmt.
struct named_statement { int tag; const char *name, *payload; };
// FunctionCallInfoBaseData, FmgrInfo, ReturnSetInfo and FmgrBuiltin.
struct call {
  struct call_target *target;
  void *context;
  struct call_result { int tag; void *context, *rest[6]; } *result;
  uint32_t collation;
  bool is_null;
  short count;
  struct { uintptr_t value; bool is_null; } arguments[2];
};
typedef uintptr_t sql_function(struct call *);
struct builtin { uint32_t oid; short count; bool is_strict, returns_set; const char *name; sql_function *function; };
// PQcommMethods.
struct output {
  void *reset;
  int (*flush)(void);
  void *flush_if_writable, *is_pending;
  int (*put)(char type, const char *body, size_t length);
  void *put_without_blocking;
};
// StringInfoData.
struct bytes { char *data; int length, capacity, cursor; };

// No header has the last two structures. `find_table` verifies HTAB, and the tests cover SeqTableData.
struct table { void *methods[6]; struct memory *memory; const char *name; bool flags[3]; size_t key_size; long rest[2]; };
struct sequence { uint32_t oid, file, transaction; uint8_t has_value; int64_t last, cached, increment; };
