// Lets the members of rds_superuser create extensions, publications FOR ALL TABLES and subscriptions, and restore dumps.
// Such an object is created by the superuser, and is then given to the user.
#include "postgresql.h"

#include <dlfcn.h>

// Trusted extensions need no entry. MasterUser.md says what to check before adding one.
static const char *const extensions[] = {
  "amcheck", "bloom", "dblink", "earthdistance", "hypopg", "pg_buffercache", "pg_cron", "pg_freespacemap", "pg_partman",
  "pg_prewarm", "pg_stat_statements", "pg_visibility", "pgaudit", "pgrowlocks", "pgstattuple", "postgis",
  "postgis_topology", "postgres_fdw", "sslinfo", "vector", NULL,
};
// Drivers recognize Aurora by this name in rds.extensions.
static const char aurora_extension[] = "aurora_stat_utils";

// PQconninfoOption of libpq.
struct connection_option { const char *keyword, *variable, *compiled, *value, *label, *display; int size; };

SERVER char my_exec_path[];
SERVER void load_file(const char *, bool), get_share_path(const char *program, char *path);
SERVER void PreventCommandIfReadOnly(const char *);
SERVER uint32_t get_extension_oid(const char *, bool is_optional);
SERVER const char *ExtractSetVariableArgs(const struct set *);
SERVER struct address { uint32_t catalog, object, part; } InsertExtensionTuple(
  const char *name, uint32_t owner, uint32_t schema, bool is_relocatable, const char *version, void *, void *, void *);

// Refuses a connection string without a password, for which libpq could fall back on a reader's password file. That
// file has the password of the cluster's own superuser role.
static void require_password(const char *connection) {
  load_file("libpqwalreceiver", false);
  struct connection_option *(*parse)(const char *, char **) = dlsym(RTLD_DEFAULT, "PQconninfoParse");
  void (*release)(struct connection_option *) = dlsym(RTLD_DEFAULT, "PQconninfoFree");
  struct connection_option *options = parse && release ? parse(connection, NULL) : NULL;
  bool has_password = false;
  for (struct connection_option *one = options; one && one->keyword; one++) {
    if (strcmp(one->keyword, "password") == 0) has_password = one->value && *one->value;
  }
  if (options) release(options);
  if (!has_password) raise_message(LEVEL_ERROR, "password is required", "Specify a valid connection string with a password.");
}

// Returns the SQL that makes `user` the owner of the object `name` in a catalog whose column names begin with `prefix`.
static const char *giving(const char *catalog, const char *prefix, const char *name, uint32_t user) {
  const char *database = "(SELECT oid FROM pg_database WHERE datname = current_database())";
  bool is_shared = strcmp(catalog, "pg_subscription") == 0;
  return psprintf(
    "WITH given AS (UPDATE %s SET %sowner = %u WHERE %sname = %s AND %sowner = %d AND %s = %s RETURNING tableoid, oid) "
    "INSERT INTO pg_shdepend SELECT %s, tableoid, oid, 0, 'pg_authid'::regclass, %u, 'o' FROM given",
    catalog, prefix, user, prefix, quote_literal_cstr(name), prefix, SUPERUSER, is_shared ? "subdbid" : database,
    database, is_shared ? "0" : database, user);
}

// MARK: Extensions

const char *creatable_extensions(void) {
  char share[1024];
  get_share_path(my_exec_path, share);
  const char *list = "";
  for (const char *const *name = extensions; *name && layout->version >= 15; name++) {
    if (access(psprintf("%s/extension/%s.control", share, *name), R_OK) == 0) list = psprintf("%s%s, ", list, *name);
  }
  return psprintf("%s%s", list, aurora_extension);
}

static bool is_listed(const char *extension) {
  const char *const *name = extensions;
  while (*name && strcmp(*name, extension) != 0) name++;
  return *name != NULL;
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
  if (layout->version < 15) return false;
  bool is_cron = strcmp(name, "pg_cron") == 0, is_partman = strcmp(name, "pg_partman") == 0;
  // The update scripts of pg_partman use tables that the user owns, so they never run as the superuser.
  if (!is_listed(name) || !is_master(call->user) || (is_partman && is_update)) return false;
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
  // Later versions have the role pg_create_subscription.
  bool has_subscriptions = layout->version == 15;
  if (has_subscriptions && tag == layout->alter_subscription && !superuser()) {
    const char *connection = ((const struct alter_subscription *)statement)->connection;
    if (connection) require_password(connection);
  }
  // A row filter can call a user's function, so a publication that lists tables runs as its user.
  bool is_publication =
    tag == layout->create_publication && ((const struct create_publication *)statement)->is_for_all_tables;
  bool is_subscription = has_subscriptions && tag == layout->create_subscription;
  if (!(is_publication || is_subscription) || !is_master(call->user)) return false;
  if (is_subscription) require_password(((const struct create_subscription *)statement)->connection);
  run_call(call, ELEVATED);
  run_as_superuser(
    is_publication ? giving("pg_publication", "pub", statement->name, call->user)
                   : giving("pg_subscription", "sub", statement->name, call->user));
  return true;
}
