// Lets the members of rds_superuser create extensions and publications FOR ALL TABLES, and restore dumps.
// Such an object is created by the superuser, and is then given to the user.
#include "postgresql.h"

// Trusted extensions need no entry. MasterUser.md says what to check before adding one.
static const char *const extensions[] = {
  "amcheck", "bloom", "dblink", "earthdistance", "hypopg", "moddatetime", "pg_buffercache", "pg_cron", "pg_freespacemap",
  "pg_partman", "pg_prewarm", "pg_stat_statements", "pg_visibility", "pgaudit", "pgrowlocks", "pgstattuple", "postgis",
  "postgis_raster", "postgis_topology", "postgres_fdw", "sslinfo", "vector", NULL,
};
// Drivers recognize Aurora by this name in rds.extensions.
static const char aurora_extension[] = "aurora_stat_utils";

// The extensions that RDS offers, but with which a user could gain the privileges of a superuser or of the server's process.
static const struct { const char *name, *reason; } unsafe_extensions[] = {
  {"address_standardizer", "It writes to memory at positions that its table of rules chooses. Standardize addresses in the application."},
  {"pg_repack", "Its trigger function runs any SQL as a superuser. Use VACUUM FULL, CLUSTER or REINDEX CONCURRENTLY."},
  {"pglogical", "It applies changes and replicated DDL as a superuser. Use CREATE PUBLICATION and CREATE SUBSCRIPTION."},
};

SERVER char my_exec_path[];
SERVER void get_share_path(const char *program, char *path);
SERVER void PreventCommandIfReadOnly(const char *);
SERVER uint32_t get_extension_oid(const char *, bool is_optional);
SERVER const char *ExtractSetVariableArgs(const struct set *);
SERVER struct address { uint32_t catalog, object, part; } InsertExtensionTuple(
  const char *name, uint32_t owner, uint32_t schema, bool is_relocatable, const char *version, void *, void *, void *);

// Returns the SQL that makes `user` the owner of the object `name` in a catalog whose column names begin with `prefix`.
static const char *giving(const char *catalog, const char *prefix, const char *name, uint32_t user) {
  return psprintf(
    "WITH given AS (UPDATE %s SET %sowner = %u WHERE %sname = %s AND %sowner = %d RETURNING tableoid, oid) "
    "INSERT INTO pg_shdepend SELECT (SELECT oid FROM pg_database WHERE datname = current_database()), tableoid, oid, 0, "
    "'pg_authid'::regclass, %u, 'o' FROM given", catalog, prefix, user, prefix, quote_literal_cstr(name), prefix, SUPERUSER, user);
}

// MARK: Extensions

// The operator's list, separated by commas. It is NULL in background workers, where a user could set the parameter.
char *allowed_extensions;

static bool is_built_in(const char *extension) {
  const char *const *name = extensions;
  while (*name && strcmp(*name, extension) != 0) name++;
  return *name != NULL;
}

static bool is_allowed(const char *extension) {
  return allowed_extensions && *extension && !strchr(extension, ',')
    && strstr(psprintf(",%s,", allowed_extensions), psprintf(",%s,", extension));
}

const char *creatable_extensions(void) {
  char share[1024];
  get_share_path(my_exec_path, share);
  const char *list = "";
  for (const char *const *name = extensions; *name && layout->version >= 15; name++) {
    if (access(psprintf("%s/extension/%s.control", share, *name), R_OK) == 0) list = psprintf("%s%s, ", list, *name);
  }
  char *rest = (char *)psprintf("%s", layout->version >= 15 ? allowed_extensions : "");
  for (const char *name; (name = strsep(&rest, ",")) && *name;) {
    if (!is_built_in(name) && access(psprintf("%s/extension/%s.control", share, name), R_OK) == 0) list = psprintf("%s%s, ", list, name);
  }
  return psprintf("%s%s", list, aurora_extension);
}

// Lets rds_superuser use the wrappers and the restricted functions of an extension.
static void grant_members(const char *extension) {
  run_generated(psprintf(
    "SELECT format('GRANT ALL ON %%s TO rds_superuser WITH GRANT OPTION', "
    "coalesce('FUNCTION ' || p.oid::regprocedure, 'FOREIGN DATA WRAPPER ' || quote_ident(fdwname))) "
    "FROM pg_extension e JOIN pg_depend ON refclassid = e.tableoid AND refobjid = e.oid AND deptype = 'e' "
    "LEFT JOIN pg_proc p ON (p.tableoid, p.oid) = (classid, objid) "
    "LEFT JOIN pg_foreign_data_wrapper w ON (w.tableoid, w.oid) = (classid, objid) "
    "WHERE extname = %s AND (fdwname IS NOT NULL OR proacl IS NOT NULL AND NOT prosecdef)",
    quote_literal_cstr(extension)));
  // If the cluster has not installed this function yet, it calls the function when it does.
  run_generated("SELECT 'SELECT ' || to_regprocedure('pg_catalog.borealis_record_grants()')");
}

// The functions of pg_cron run SQL as the extension's owner, who therefore needs access to all jobs, and who must not
// use the caller's search path. The launcher writes to the tables as the superuser, so TRIGGER is not granted.
static void prepare_cron(void) {
  run_as_superuser(
    "GRANT USAGE ON SCHEMA cron TO rds_superuser WITH GRANT OPTION;"
    "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA cron TO rds_superuser;"
    "GRANT ALL ON ALL SEQUENCES IN SCHEMA cron TO rds_superuser");
  run_generated(
    "SELECT format('ALTER FUNCTION %s SET search_path = pg_catalog, pg_temp', oid::regprocedure) "
    "FROM pg_proc WHERE pronamespace = 'cron'::regnamespace "
    "UNION ALL SELECT format('ALTER POLICY %I ON cron.%I USING (username = current_user OR pg_has_role(%L, %L))', "
    "policyname, tablename, 'rds_superuser', 'USAGE') FROM pg_policies WHERE schemaname = 'cron' AND policyname ~ '^cron_job'");
}

static bool create_aurora_extension(struct call *call) {
  if (get_extension_oid(aurora_extension, true) != 0) return false;
  PreventCommandIfReadOnly("CREATE EXTENSION");
  InsertExtensionTuple(aurora_extension, call->user, CATALOG_SCHEMA, false, "1.0", NULL, NULL, NULL);
  CommandCounterIncrement();
  // Modules such as pgaudit must see the statement, so it runs with IF NOT EXISTS, and without the notice of that clause.
  ((struct create_extension *)editable_statement(call))->is_optional = true;
  int level = set_temporarily("client_min_messages", "warning");
  run_call(call, 0);
  AtEOXact_GUC(false, level);
  raise_message(LEVEL_NOTICE, "aurora_stat_utils has no functions in Borealis", "Use pg_stat_activity to see wait events.");
  return true;
}

static bool process_extension(struct call *call, bool is_update) {
  const struct create_extension *statement = call->statement;
  const char *name = statement->name;
  if (!is_update && strcmp(name, aurora_extension) == 0) {
    return (superuser() || is_master(call->user)) && create_aurora_extension(call);
  }
  for (size_t i = 0; i < sizeof unsafe_extensions / sizeof *unsafe_extensions; i++) {
    if (is_update || strcmp(name, unsafe_extensions[i].name) != 0 || superuser() || get_extension_oid(name, true) != 0) continue;
    if (is_allowed(name)) break;
    raise_message(LEVEL_ERROR, psprintf("permission denied to create extension \"%s\"", name), unsafe_extensions[i].reason);
  }
  if (layout->version < 15) return false;
  bool is_cron = strcmp(name, "pg_cron") == 0, is_partman = strcmp(name, "pg_partman") == 0;
  // The update scripts of pg_partman use tables that the user owns, so they never run as the superuser.
  if (!(is_built_in(name) || is_allowed(name)) || !is_master(call->user) || (is_partman && is_update)) return false;
  if (is_cron && !is_update && find_option(statement->options, "new_version")) {
    raise_message(LEVEL_ERROR, "only the default version of pg_cron can be created", "Omit the VERSION clause.");
  }
  script_user = call->user;
  run_call(call, ELEVATED | (is_partman ? UNPRIVILEGED_SCRIPT : 0));
  run_as_superuser(giving("pg_extension", "ext", name, call->user));
  if (is_cron) prepare_cron();
  if (!is_partman) grant_members(name);
  return true;
}

// MARK: Dumps

// pg_dump puts SET SESSION AUTHORIZATION before the grants that were made through rds_superuser. SET ROLE has the same
// effect on them, needs only membership, and also ends with the RESET SESSION AUTHORIZATION that follows.
static void replace_session_authorization(struct call *call) {
  const struct set *statement = call->statement;
  if (length(statement->values) != 1 || strcmp(statement->name, "session_authorization") != 0) return;
  if (strcmp(ExtractSetVariableArgs(statement), "rds_superuser") != 0 || !is_master(call->user)) return;
  ((struct set *)editable_statement(call))->name = "role";
}

// A dump of the database `postgres` repeats the cluster's grant on `public`, which rds_superuser cannot make to itself.
static bool is_redundant_grant(const struct call *call) {
  const struct grant *grant = call->statement;
  if (!grant->is_grant || !grant->has_option || grant->kind != SCHEMA_OBJECT || grant->privileges) return false;
  if (length(grant->objects) != 1 || length(grant->grantees) != 1 || !is_master(call->user)) return false;
  const char *schema = ((struct named *)grant->objects->items[0])->name;
  const char *grantee = ((struct role *)grant->grantees->items[0])->name;
  return strcmp(schema, "public") == 0 && grantee && strcmp(grantee, "rds_superuser") == 0
    && first_value(
      "SELECT 1 WHERE has_schema_privilege('rds_superuser', 'public', 'USAGE WITH GRANT OPTION') "
      "AND has_schema_privilege('rds_superuser', 'public', 'CREATE WITH GRANT OPTION')");
}

bool process_object_statement(struct call *call) {
  const struct named *statement = call->statement;
  int tag = statement->tag;
  if (tag == layout->create_extension || tag == layout->update_extension) {
    return process_extension(call, tag == layout->update_extension);
  }
  if (layout->version < 15) return false;
  if (tag == layout->grant) return is_redundant_grant(call);
  if (tag == layout->set) replace_session_authorization(call);
  // A row filter can call a user's function, so a publication that lists tables runs as its user.
  bool is_publication =
    tag == layout->create_publication && ((const struct create_publication *)statement)->is_for_all_tables;
  if (!is_publication || !is_master(call->user)) return false;
  run_call(call, ELEVATED);
  run_as_superuser(giving("pg_publication", "pub", statement->name, call->user));
  return true;
}
