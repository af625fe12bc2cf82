// Compares the layouts that the access library assumes with the headers of a server. library_layout.py runs it.
#include "postgres.h"
// The headers of these libraries may not be installed.
#undef ENABLE_GSS
#undef USE_OPENSSL

#include "access/skey.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_authid_d.h"
#include "catalog/pg_depend_d.h"
#include "catalog/pg_language_d.h"
#include "catalog/pg_namespace_d.h"
#include "catalog/pg_proc_d.h"
#include "commands/prepare.h"
#include "executor/executor.h"
#include "executor/spi.h"
#include "libpq/auth.h"
#include "libpq/crypt.h"
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "nodes/memnodes.h"
#include "optimizer/planner.h"
#include "parser/analyze.h"
#include "plpgsql.h"
#include "postgresql_layout.h"
#include "postmaster/bgworker.h"
#include "session_layout.h"
#include "storage/lock.h"
#include "tcop/utility.h"
#include "utils/fmgroids.h"
#include "utils/fmgrtab.h"
#include "utils/guc_tables.h"
#include "utils/syscache.h"
#include "utils/timeout.h"

#define MAJOR (PG_VERSION_NUM / 10000)
#if MAJOR < 18
#define CachedFunction PLpgSQL_function
#define CachedFunctionHashKey PLpgSQL_func_hashkey
#endif
#if MAJOR < 15
#define String Value
#define sval val.str
#endif
#undef printf
static int failures;
#define SAME(own, real) \
  if ((long)(own) != (long)(real)) failures++, printf("%s must be %ld\n", #own, (long)(real))
#define FIELD(own, field, real, real_field) SAME(offsetof(struct own, field), offsetof(real, real_field))
#define HOOK(name, result, ...) SAME(__builtin_types_compatible_p(__typeof__(name), result (*)(__VA_ARGS__)), true)

static void check_common(void) {
  SAME(layout->statement_offset, offsetof(PlannedStmt, utilityStmt));
  SAME(layout->function_cache, PROCOID);
  SAME(layout->error_level, ERROR);
  SAME(LEVEL_FATAL - LEVEL_ERROR, FATAL - ERROR);
  SAME(LEVEL_NOTICE, NOTICE);
  SAME(SOURCE_DEFAULT, PGC_S_DEFAULT);
  SAME(SOURCE_ALL_ROLES, PGC_S_GLOBAL);
  SAME(SOURCE_STARTUP, PGC_S_CLIENT);
  SAME(SOURCE_SESSION, PGC_S_SESSION);
  SAME(BY_SUPERUSER, PGC_SUSET);
  SAME(BY_USER, PGC_USERSET);
  SAME(LEVEL_SILENT, DEBUG5);
  SAME(AT_START, PGC_POSTMASTER);
  SAME(SOURCE_COMPUTED, PGC_S_DYNAMIC_DEFAULT);
  SAME(SOURCE_OVERRIDE, PGC_S_OVERRIDE);
  SAME(FIRST_USER_OID, FirstNormalObjectId);
  SAME(FUNCTION_STARTS, FHET_START);
  SAME(sizeof(struct call_target), sizeof(FmgrInfo));
  FIELD(call_target, oid, FmgrInfo, fn_oid);
  FIELD(call_target, compiled, FmgrInfo, fn_extra);
  HOOK(needs_fmgr_hook, bool, Oid);
  HOOK(fmgr_hook, void, FmgrHookEventType, FmgrInfo *, Datum *);
#define LAST_ARGUMENTS ProcessUtilityContext, ParamListInfo, QueryEnvironment *, DestReceiver *, QueryCompletion *
#if MAJOR == 13
  HOOK(ProcessUtility_hook, void, PlannedStmt *, const char *, LAST_ARGUMENTS);
  HOOK(post_parse_analyze_hook, void, ParseState *, Query *);
#else
  HOOK(ProcessUtility_hook, void, PlannedStmt *, const char *, bool, LAST_ARGUMENTS);
  HOOK(post_parse_analyze_hook, void, ParseState *, Query *, JumbleState *);
  SAME(LEVEL_ERROR, ERROR);
#endif
}

static void check_guards(void) {
  SAME(layout->create_extension, T_CreateExtensionStmt);
  SAME(layout->create_role, T_CreateRoleStmt);
  SAME(layout->alter_role, T_AlterRoleStmt);
  SAME(layout->grant_role, T_GrantRoleStmt);
  SAME(CATALOG_SCHEMA, PG_CATALOG_NAMESPACE);
  SAME(SUPERUSER, BOOTSTRAP_SUPERUSERID);
  SAME(AUTHID, AuthIdRelationId);
  SAME(COLUMN_OWNER, Anum_pg_proc_proowner);
  SAME(COLUMN_PASSWORD, Anum_pg_authid_rolpassword);
  SAME(LOCAL_USER_CHANGE, SECURITY_LOCAL_USERID_CHANGE);
  SAME(UNTIL_END_OF_LEVEL, GUC_ACTION_SAVE);
  SAME(BEFORE_COMMIT, XACT_EVENT_PRE_COMMIT);
  SAME(NESTED_STATEMENT, PROCESS_UTILITY_QUERY);
  SAME(ORDINARY_LOCKS, DEFAULT_LOCKMETHOD);
  SAME(SHARE_UPDATE_EXCLUSIVE, ShareUpdateExclusiveLock);
  SAME(NAMED_ROLE, ROLESPEC_CSTRING);
  SAME(0, LOCKTAG_RELATION);
  SAME(0, offsetof(Port, sock));
  SAME(0, offsetof(BackgroundWorker, bgw_name));
  FIELD(worker, library, BackgroundWorker, bgw_library_name);
  FIELD(parse_state, text, ParseState, p_sourcetext);
  SAME(sizeof(struct lock_tag), sizeof(LOCKTAG));
  FIELD(lock_tag, table, LOCKTAG, locktag_field2);
  FIELD(lock_tag, method, LOCKTAG, locktag_lockmethodid);
  FIELD(rows, columns, SPITupleTable, tupdesc);
  FIELD(rows, rows, SPITupleTable, vals);
  FIELD(rows, count, SPITupleTable, numvals);
  FIELD(list, length, List, length);
  FIELD(list, items, List, elements);
  FIELD(named, name, String, sval);
  FIELD(named, name, AccessPriv, priv_name);
  FIELD(option, name, DefElem, defname);
  FIELD(option, value, DefElem, arg);
  FIELD(role, kind, RoleSpec, roletype);
  FIELD(role, name, RoleSpec, rolename);
  FIELD(query, identifier, Query, queryId);
  FIELD(query, statement, Query, utilityStmt);
  FIELD(create_extension, name, CreateExtensionStmt, extname);
  FIELD(create_extension, is_optional, CreateExtensionStmt, if_not_exists);
  FIELD(create_extension, options, CreateExtensionStmt, options);
  FIELD(create_role, name, CreateRoleStmt, role);
  FIELD(create_role, options, CreateRoleStmt, options);
  FIELD(alter_role, role, AlterRoleStmt, role);
  FIELD(alter_role, options, AlterRoleStmt, options);
  FIELD(grant_role, roles, GrantRoleStmt, granted_roles);
  FIELD(grant_role, members, GrantRoleStmt, grantee_roles);
  FIELD(grant_role, is_grant, GrantRoleStmt, is_grant);
  HOOK(ClientAuthentication_hook, void, Port *, int);
  HOOK(emit_log_hook, void, ErrorData *);
#if MAJOR < 16
  HOOK(ExecutorCheckPerms_hook, bool, List *, bool);
  SAME(layout->privileges_offset, offsetof(RangeTblEntry, requiredPerms));
  SAME(layout->privileges_offset + sizeof(uint32_t), offsetof(RangeTblEntry, checkAsUser));
  FIELD(range_entry, table, RangeTblEntry, relid);
  FIELD(old_grant_role, grantor, GrantRoleStmt, grantor);
#else
  HOOK(ExecutorCheckPerms_hook, bool, List *, List *, bool);
  FIELD(permission, table, RTEPermissionInfo, relid);
  FIELD(permission, privileges, RTEPermissionInfo, requiredPerms);
  FIELD(permission, user, RTEPermissionInfo, checkAsUser);
  FIELD(grant_role, grantor, GrantRoleStmt, grantor);
#endif
}

static void check_subscriptions(void) {
  SAME(layout->create_subscription, T_CreateSubscriptionStmt);
  SAME(layout->alter_subscription, T_AlterSubscriptionStmt);
  FIELD(create_subscription, name, CreateSubscriptionStmt, subname);
  FIELD(create_subscription, connection, CreateSubscriptionStmt, conninfo);
  FIELD(alter_subscription, kind, AlterSubscriptionStmt, kind);
  FIELD(alter_subscription, name, AlterSubscriptionStmt, subname);
  FIELD(alter_subscription, connection, AlterSubscriptionStmt, conninfo);
  SAME(sizeof(struct builtin), sizeof(FmgrBuiltin));
  FIELD(builtin, name, FmgrBuiltin, funcName);
  FIELD(builtin, function, FmgrBuiltin, func);
#if MAJOR < 16
  SAME(layout->alter_owner, T_AlterOwnerStmt);
  SAME(layout->subscription_object, OBJECT_SUBSCRIPTION);
  FIELD(alter_owner, kind, AlterOwnerStmt, objectType);
  FIELD(alter_owner, object, AlterOwnerStmt, object);
  FIELD(alter_owner, owner, AlterOwnerStmt, newowner);
#endif
#if MAJOR < 15
  SAME(CHANGE_CONNECTION, ALTER_SUBSCRIPTION_CONNECTION);
  SAME(layout->enable_subscription, ALTER_SUBSCRIPTION_ENABLED);
#elif MAJOR == 15
  SAME(SKIP_TRANSACTION, ALTER_SUBSCRIPTION_SKIP);
#endif
}

#if MAJOR >= 15
static void check_privileges(void) {
  SAME(layout->update_extension, T_AlterExtensionStmt);
  SAME(layout->create_publication, T_CreatePublicationStmt);
  SAME(layout->set_for_role, T_AlterRoleSetStmt);
  SAME(layout->drop_role, T_DropRoleStmt);
  SAME(layout->set_for_database, T_AlterDatabaseSetStmt);
  SAME(layout->rename, T_RenameStmt);
  SAME(layout->comment, T_CommentStmt);
  SAME(layout->set, T_VariableSetStmt);
  SAME(layout->grant, T_GrantStmt);
  SAME(ROLE_OBJECT, OBJECT_ROLE);
  SAME(SCHEMA_OBJECT, OBJECT_SCHEMA);
  SAME(CLEAR_TEXT, PASSWORD_TYPE_PLAINTEXT);
  SAME(PASSWORD_MATCHES, STATUS_OK);
  FIELD(named, name, AlterExtensionStmt, extname);
  FIELD(set, name, VariableSetStmt, name);
  FIELD(set, values, VariableSetStmt, args);
  FIELD(grant, is_grant, GrantStmt, is_grant);
  FIELD(grant, kind, GrantStmt, objtype);
  FIELD(grant, objects, GrantStmt, objects);
  FIELD(grant, privileges, GrantStmt, privileges);
  FIELD(grant, grantees, GrantStmt, grantees);
  FIELD(grant, has_option, GrantStmt, grant_option);
  FIELD(create_publication, name, CreatePublicationStmt, pubname);
  FIELD(create_publication, is_for_all_tables, CreatePublicationStmt, for_all_tables);
  FIELD(drop_role, roles, DropRoleStmt, roles);
  FIELD(set_for_role, role, AlterRoleSetStmt, role);
  FIELD(set_for_role, set, AlterRoleSetStmt, setstmt);
  FIELD(set_for_database, database, AlterDatabaseSetStmt, dbname);
  FIELD(set_for_database, set, AlterDatabaseSetStmt, setstmt);
  FIELD(rename, kind, RenameStmt, renameType);
  FIELD(rename, name, RenameStmt, subname);
  FIELD(comment, kind, CommentStmt, objtype);
  FIELD(comment, object, CommentStmt, object);
#if MAJOR < 18
  SAME(AUTHID_TOAST, PgAuthidToastTable);
#endif
}

static void check_reports(void) {
  SAME(layout->result_tag, T_ReturnSetInfo);
  SAME(layout->placeholder_flag, GUC_CUSTOM_PLACEHOLDER);
  SAME(layout->check_offset, offsetof(struct config_int, check_hook));
  SAME(layout->assign_offset, offsetof(struct config_real, assign_hook));
  SAME(layout->function_key_size, sizeof(CachedFunctionHashKey));
  SAME(layout->function_key_offset, offsetof(CachedFunction, fn_hashkey));
  SAME(layout->function_xmin_offset, offsetof(CachedFunction, fn_xmin));
  SAME(layout->function_use_offset, offsetof(CachedFunction, use_count));
  SAME(layout->idle_timer, IDLE_SESSION_TIMEOUT);
  SAME(SAVED_BY_FUNCTION, GUC_SAVE);
  SAME(NEEDS_REPORT, GUC_NEEDS_REPORT);
  SAME(0, offsetof(CachedFunctionHashKey, funcOid));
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
  SAME(SCHEMAS, NamespaceRelationId);
  SAME(FUNCTION_CATALOG, ProcedureRelationId);
  SAME(OID_EQUALS, F_OIDEQ);
  SAME(STRATEGY_EQUAL, BTEqualStrategyNumber);
  SAME(SHARED_LOCK, AccessShareLock);
  HOOK(planner_hook, PlannedStmt *, Query *, const char *, int, ParamListInfo);
  HOOK(ExecutorStart_hook, void, QueryDesc *, int);
  HOOK(object_access_hook, void, ObjectAccessType, Oid, Oid, int, void *);
  SAME(sizeof(struct scan_key), sizeof(ScanKeyData));
  SAME(sizeof(struct prepared), sizeof(PreparedStatement));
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
  FIELD(call_result, context, ReturnSetInfo, econtext);
  FIELD(output, flush, PQcommMethods, flush);
  FIELD(output, put, PQcommMethods, putmessage);
}
#endif

int main(void) {
  layout = find_layout(MAJOR);
  if (layout == NULL) return printf("layout.c has no row for version %d\n", MAJOR), 1;
  check_common();
  check_guards();
  check_subscriptions();
#if MAJOR >= 15
  check_privileges();
  check_reports();
#endif
  return failures != 0;
}
