// Compares the layouts that the session reports assume with the headers of a server. session_reports.py runs it.
#include "postgres.h"
// The headers of these libraries may not be installed.
#undef ENABLE_GSS
#undef USE_OPENSSL

#include "access/skey.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_authid_d.h"
#include "catalog/pg_depend_d.h"
#include "catalog/pg_language_d.h"
#include "catalog/pg_proc_d.h"
#include "commands/prepare.h"
#include "libpq/libpq.h"
#include "nodes/memnodes.h"
#include "plpgsql.h"
#include "session_layout.h"
#include "utils/fmgroids.h"
#include "utils/fmgrtab.h"
#include "utils/guc_tables.h"
#include "utils/syscache.h"
#include "utils/timeout.h"

#if PG_VERSION_NUM < 180000
#define CachedFunction PLpgSQL_function
#define CachedFunctionHashKey PLpgSQL_func_hashkey
#endif
#undef printf
#define SAME(own, real) \
  if ((long)(own) != (long)(real)) failures++, printf("%s must be %ld\n", #own, (long)(real))
#define FIELD(own, field, real, real_field) SAME(offsetof(struct own, field), offsetof(real, real_field))

int main(void) {
  const struct session_layout *layout = &session_layouts[PG_VERSION_NUM / 10000 - 15];
  int failures = 0;
  SAME(layout->statement_offset, offsetof(PlannedStmt, utilityStmt));
  SAME(layout->function_cache, PROCOID);
  SAME(layout->result_tag, T_ReturnSetInfo);
  SAME(layout->placeholder_flag, GUC_CUSTOM_PLACEHOLDER);
  SAME(layout->check_offset, offsetof(struct config_int, check_hook));
  SAME(layout->assign_offset, offsetof(struct config_real, assign_hook));
  SAME(layout->function_key_size, sizeof(CachedFunctionHashKey));
  SAME(layout->function_key_offset, offsetof(CachedFunction, fn_hashkey));
  SAME(layout->function_xmin_offset, offsetof(CachedFunction, fn_xmin));
  SAME(layout->function_use_offset, offsetof(CachedFunction, use_count));
  SAME(layout->idle_timer, IDLE_SESSION_TIMEOUT);
  SAME(SOURCE_DEFAULT, PGC_S_DEFAULT);
  SAME(SOURCE_ALL_ROLES, PGC_S_GLOBAL);
  SAME(SOURCE_STARTUP, PGC_S_CLIENT);
  SAME(SOURCE_SESSION, PGC_S_SESSION);
  SAME(BY_SUPERUSER, PGC_SUSET);
  SAME(BY_USER, PGC_USERSET);
  SAME(SAVED_BY_FUNCTION, GUC_SAVE);
  SAME(NEEDS_REPORT, GUC_NEEDS_REPORT);
  SAME(0, offsetof(CachedFunctionHashKey, funcOid));
  SAME(LEVEL_SILENT, DEBUG5);
  SAME(LEVEL_ERROR, ERROR);
  SAME(LEVEL_FATAL, FATAL);
  SAME(TABLE_ENTER, HASH_ENTER);
  SAME(TABLE_REMOVE, HASH_REMOVE);
  SAME(TABLE_WITH_BINARY_KEYS, HASH_ELEM | HASH_BLOBS);
  SAME(CURRVAL, F_CURRVAL);
  SAME(LASTVAL, F_LASTVAL);
  SAME(ACCESS_CREATE, OAT_POST_CREATE);
  SAME(ACCESS_SEARCH, OAT_NAMESPACE_SEARCH);
  SAME(ACCESS_EXECUTE, OAT_FUNCTION_EXECUTE);
  SAME(CONSTRAINT_CACHE, CONSTROID);
  SAME(COLUMN_LANGUAGE, Anum_pg_proc_prolang);
  SAME(COLUMN_VOLATILITY, Anum_pg_proc_provolatile);
  SAME(COLUMN_SYMBOL, Anum_pg_proc_prosrc);
  SAME(COLUMN_LIBRARY, Anum_pg_proc_probin);
  SAME(LANGUAGE_INTERNAL, INTERNALlanguageId);
  SAME(LANGUAGE_C, ClanguageId);
  SAME(LANGUAGE_SQL, SQLlanguageId);
  SAME(SIGNALING_ROLE, ROLE_PG_SIGNAL_BACKEND);
  SAME(DEPENDENCIES, DependRelationId);
  SAME(DEPENDENCIES_BY_REFERENCE, DependReferenceIndexId);
  SAME(COLUMN_REFERENCED_CATALOG, Anum_pg_depend_refclassid);
  SAME(COLUMN_REFERENCED_OBJECT, Anum_pg_depend_refobjid);
  SAME(sizeof(struct scan_key), sizeof(ScanKeyData));
  SAME(sizeof(struct prepared), sizeof(PreparedStatement));
  SAME(sizeof(struct call_target), sizeof(FmgrInfo));
  SAME(sizeof(struct builtin), sizeof(FmgrBuiltin));
  SAME(sizeof(struct output), sizeof(PQcommMethods));
  SAME(sizeof(struct bytes), sizeof(StringInfoData));
  SAME(sizeof(struct table_scan) >= sizeof(HASH_SEQ_STATUS), true);
  SAME(sizeof(struct call_result) >= sizeof(ReturnSetInfo), true);
  FIELD(variable, context, struct config_generic, context);
  FIELD(variable, flags, struct config_generic, flags);
  FIELD(variable, status, struct config_generic, status);
  FIELD(variable, source, struct config_generic, source);
  FIELD(variable, reset_source, struct config_generic, reset_source);
  FIELD(variable, stack, struct config_generic, stack);
  FIELD(prior_value, state, GucStack, state);
  FIELD(memory, child, MemoryContextData, firstchild);
  FIELD(memory, next, MemoryContextData, nextchild);
  FIELD(memory, name, MemoryContextData, name);
  FIELD(memory, identifier, MemoryContextData, ident);
  FIELD(table_options, key_size, HASHCTL, keysize);
  FIELD(table_options, entry_size, HASHCTL, entrysize);
  FIELD(prepared, plan, PreparedStatement, plansource);
  FIELD(prepared, is_from_sql, PreparedStatement, from_sql);
  FIELD(prepared, time, PreparedStatement, prepare_time);
  FIELD(named_statement, name, NotifyStmt, conditionname);
  FIELD(named_statement, payload, NotifyStmt, payload);
  FIELD(named_statement, name, DeallocateStmt, name);
  FIELD(call, result, FunctionCallInfoBaseData, resultinfo);
  FIELD(call, is_null, FunctionCallInfoBaseData, isnull);
  FIELD(call, arguments, FunctionCallInfoBaseData, args);
  FIELD(call_target, oid, FmgrInfo, fn_oid);
  FIELD(call_result, context, ReturnSetInfo, econtext);
  FIELD(builtin, name, FmgrBuiltin, funcName);
  FIELD(builtin, function, FmgrBuiltin, func);
  FIELD(output, flush, PQcommMethods, flush);
  FIELD(output, put, PQcommMethods, putmessage);
  return failures;
}
