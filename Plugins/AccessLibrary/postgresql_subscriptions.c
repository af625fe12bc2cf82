// Lets the members of rds_superuser own subscriptions, and keeps a subscription from reaching a superuser's privileges.
//
// Since version 16, the server does most of this for the members of pg_create_subscription. Earlier versions assume that
// the owner of a subscription is a superuser.
#include "postgresql.h"

#include <dlfcn.h>

// PQconninfoOption of libpq.
struct connection_option { const char *keyword, *variable, *compiled, *value, *label, *display; int size; };

SERVER void load_file(const char *, bool);
SERVER bool has_privs_of_role(uint32_t, uint32_t), is_member_of_role(uint32_t, uint32_t);
SERVER const char *GetUserNameFromId(uint32_t, bool is_optional);

// MARK: Connection strings

// Returns whether a list of hosts names each one. libpq takes an empty entry, a path and `@` for a Unix socket.
static bool has_only_network_hosts(const char *list) {
  for (const char *host = list; host; host = strchr(host, ',') ? strchr(host, ',') + 1 : NULL) {
    if (strchr(",/@", *host)) return false;
  }
  return true;
}

// A Unix socket of another instance admits the server's own user without a password. Without a password in the string,
// libpq could fall back on a reader's password file, which has the password of the cluster's own superuser role.
static void check_connection(const char *connection) {
  static const char *const files[] = {"passfile", "service", "servicefile", "sslcert", "sslkey", "sslkeylogfile", NULL};
  load_file("libpqwalreceiver", false);
  struct connection_option *(*parse)(const char *, char **) = dlsym(RTLD_DEFAULT, "PQconninfoParse");
  void (*release)(struct connection_option *) = dlsym(RTLD_DEFAULT, "PQconninfoFree");
  struct connection_option *options = parse && release ? parse(connection, NULL) : NULL;
  bool has_password = false, has_host = false, has_socket = false;
  const char *file = NULL;
  for (struct connection_option *one = options; one && one->keyword; one++) {
    if (one->value == NULL || *one->value == 0) continue;
    has_password |= strcmp(one->keyword, "password") == 0;
    if (strcmp(one->keyword, "host") == 0 || strcmp(one->keyword, "hostaddr") == 0) {
      has_host = true;
      has_socket |= !has_only_network_hosts(one->value);
    }
    for (const char *const *name = files; *name; name++) {
      if (strcmp(one->keyword, *name) == 0) file = *name;
    }
  }
  if (options) release(options);
  if (!has_password) raise_message(LEVEL_ERROR, "password is required", "Specify a valid connection string with a password.");
  if (!has_host || has_socket) {
    raise_message(LEVEL_ERROR, "a subscription cannot connect to a Unix socket", "Specify the name or the IP address of the publisher in host.");
  }
  if (file) {
    raise_message(
      LEVEL_ERROR, psprintf("only a superuser can use the connection option %s", file),
      "It refers to a file on the server. Remove it, and log in with a password.");
  }
}

// MARK: Before version 16

// Returns the SQL condition that selects a subscription of this database.
static const char *named(const char *name) {
  return psprintf(
    "subname = %s AND subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())", quote_literal_cstr(name));
}

// Returns the owner of a subscription, or 0 if it does not exist.
static uint32_t owner_of(const char *name) {
  const char *owner = first_value(psprintf("SELECT subowner FROM pg_subscription WHERE %s", named(name)));
  return owner ? (uint32_t)strtoul(owner, NULL, 10) : 0;
}

static void give(const char *name, uint32_t owner) {
  run_as_superuser(psprintf(
    "DELETE FROM pg_shdepend USING pg_subscription s WHERE (classid, objid, deptype) = (s.tableoid, s.oid, 'o') AND %s;"
    "WITH given AS (UPDATE pg_subscription SET subowner = %u WHERE %s RETURNING tableoid, oid) "
    "INSERT INTO pg_shdepend SELECT 0, tableoid, oid, 0, 'pg_authid'::regclass, %u, 'o' FROM given",
    named(name), owner, named(name), owner));
}

// Before version 15, a worker checks no privileges, and the publisher decides which tables a subscription has. It could
// name a system catalog. A worker changes only the tables that are listed here.
static void check_tables(const char *name) {
  const char *table = layout->version >= 15 ? NULL : first_value(psprintf(
    "SELECT srrelid::regclass FROM pg_subscription s JOIN pg_subscription_rel ON srsubid = s.oid WHERE %s AND NOT (srrelid >= %d "
    "AND has_table_privilege(subowner, srrelid, 'INSERT') AND has_table_privilege(subowner, srrelid, 'UPDATE') "
    "AND has_table_privilege(subowner, srrelid, 'DELETE'))", named(name), FIRST_USER_OID));
  if (table == NULL) return;
  raise_message(
    LEVEL_ERROR, psprintf("permission denied for table %s", table),
    "The owner of the subscription needs INSERT, UPDATE and DELETE on each published table. If this statement has created "
    "a replication slot on the publisher, drop that slot.");
}

// The server would let the owner give a subscription to a superuser, as whom the worker would then run the owner's triggers.
static bool change_owner(struct call *call) {
  const char *name = ((const struct alter_owner *)call->statement)->object->name;
  uint32_t old = owner_of(name), new = get_rolespec_oid(((const struct alter_owner *)call->statement)->owner, false);
  if (old == new) return false;
  if (old == 0 || !has_privs_of_role(call->user, old) || !is_master(new) || !is_member_of_role(call->user, new)) {
    raise_message(
      LEVEL_ERROR, psprintf("permission denied to change owner of subscription \"%s\"", name),
      "The subscription must exist and be yours. The new owner must be a member of rds_superuser, and you a member of the new owner.");
  }
  // Modules such as pgaudit must see the statement, so it runs with the present owner, which changes nothing.
  struct role *role = ((struct alter_owner *)editable_statement(call))->owner;
  *role = (struct role){role->tag, NAMED_ROLE, GetUserNameFromId(old, false)};
  run_call(call, 0);
  give(name, new);
  return true;
}

bool process_subscription_statement(struct call *call) {
  int tag = *(int *)call->statement;
  bool is_new = tag == layout->create_subscription;
  bool is_transfer = tag == layout->alter_owner && ((const struct alter_owner *)call->statement)->kind == layout->subscription_object;
  if (!(is_new || is_transfer || tag == layout->alter_subscription) || superuser()) return false;
  if (is_transfer) return change_owner(call);
  if (is_new) {
    const struct create_subscription *statement = call->statement;
    if (layout->version < 16 && !is_master(call->user)) return false;
    check_connection(statement->connection);
    if (layout->version >= 16) return false;
    run_call(call, ELEVATED);
    give(statement->name, call->user);
    check_tables(statement->name);
    return true;
  }
  const struct alter_subscription *statement = call->statement;
  if (statement->connection) check_connection(statement->connection);
  if (layout->version >= 16) return false;
  uint32_t owner = layout->version == 15 && statement->kind == SKIP_TRANSACTION ? owner_of(statement->name) : 0;
  run_call(call, owner != 0 && is_master(call->user) && has_privs_of_role(call->user, owner) ? ELEVATED : 0);
  // Other statements must remain possible after the owner has lost a privilege.
  if (statement->kind > CHANGE_CONNECTION && statement->kind < layout->enable_subscription) check_tables(statement->name);
  return true;
}
