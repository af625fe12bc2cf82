// Lets the members of rds_superuser that have CREATEROLE manage all ordinary roles, which since version 16 otherwise
// needs ADMIN OPTION on each. Also gives the members of rds_replication the attribute REPLICATION, which is not inherited.
// They may also set BYPASSRLS, and load the role statements of pg_dumpall.
#include "postgresql.h"

SERVER bool has_createrole_privilege(uint32_t), has_privs_of_role(uint32_t, uint32_t), has_rolreplication(uint32_t), XactReadOnly;
SERVER bool defGetBoolean(struct option *);
SERVER struct list *list_delete_ptr(struct list *, void *);
SERVER uint32_t select_best_admin(uint32_t user, uint32_t role);
SERVER const char *GetUserNameFromId(uint32_t, bool is_optional), *quote_identifier(const char *);

// The query for a group and its members. Unlike pg_has_role, it uses the snapshot of the surrounding query.
#define MEMBERS(group) \
  "WITH RECURSIVE members (id) AS (SELECT to_regrole('" group "')::oid " \
  "UNION SELECT member FROM pg_auth_members JOIN members ON roleid = id) SELECT id FROM members"

// MARK: Who may manage which role

bool is_privileged_role(uint32_t role) {
  return first_value(psprintf(
    "SELECT 1 FROM pg_authid WHERE CASE WHEN rolsuper OR rolname IN ('pg_execute_server_program', 'pg_read_server_files', "
    "'pg_write_server_files', 'borealis_blue_green') THEN pg_has_role(%u::oid, oid, 'MEMBER') END", role));
}

static bool is_manager(uint32_t user) { return is_master(user) && has_createrole_privilege(user); }

static bool is_rotation_group(uint32_t role) { return role == get_role_oid("borealis_rotating", true); }

static bool is_grantable(uint32_t role, uint32_t user) {
  if (role == 0 || is_rotation_group(role) || is_privileged_role(role)) return false;
  return role >= FIRST_USER_OID || select_best_admin(user, role) != 0;
}

static bool is_ordinary(uint32_t role) {
  static const char *const groups[] = {"rds_superuser", "rds_iam", "rds_password", "rds_replication", NULL};
  for (const char *const *group = groups; *group; group++) {
    if (role == get_role_oid(*group, true)) return false;
  }
  return role >= FIRST_USER_OID && !is_rotation_group(role) && !is_privileged_role(role);
}

// Returns the OID of a role, or 0. CURRENT_USER is replaced by its name, because it would later mean the superuser.
static uint32_t resolve(struct role *role) {
  uint32_t id = get_rolespec_oid(role, true);
  if (id != 0) *role = (struct role){role->tag, NAMED_ROLE, GetUserNameFromId(id, false)};
  return id;
}

// Resolves the roles that join or leave a group. A superuser that joined rds_iam could log in with a token.
static void resolve_members(const struct list *members) {
  for (int i = 0; i < length(members); i++) {
    uint32_t id = resolve(members->items[i]);
    if (id == 0 || !(superuser_arg(id) || is_rotation_group(id))) continue;
    raise_message(
      LEVEL_ERROR, psprintf("permission denied to change the memberships of %s", GetUserNameFromId(id, false)),
      "Only a superuser can do that. Remove the role from the statement.");
  }
}

static const struct list *option_list(const struct list *options, const char *name) {
  const struct option *option = find_option(options, name);
  return option ? option->value : NULL;
}

// MARK: Attributes that only a superuser may name

// Removes an option from a statement if it has the value `unchanged`. pg_dumpall names every attribute of a role.
static void omit_unchanged(struct list **options, const char *name, bool unchanged) {
  struct option *option = find_option(*options, name);
  if (option && defGetBoolean(option) == unchanged) *options = list_delete_ptr(*options, option);
}

// Removes BYPASSRLS or NOBYPASSRLS from a statement and returns it, so that the superuser can set it afterwards. The server
// still checks the rest of the statement for its user.
static const char *take_bypass(struct list **options) {
  struct option *option = find_option(*options, "bypassrls");
  if (option == NULL) return NULL;
  const char *attribute = defGetBoolean(option) ? "BYPASSRLS" : "NOBYPASSRLS";
  *options = list_delete_ptr(*options, option);
  return attribute;
}

static void set_attribute(const char *role, const char *attribute) {
  if (attribute) run_as_superuser(psprintf("ALTER ROLE %s %s", quote_identifier(role), attribute));
}

// MARK: Statements

static void create_role(struct call *call, bool may_elevate) {
  struct create_role *statement = editable_statement(call);
  resolve_members(option_list(statement->options, "rolemembers"));
  resolve_members(option_list(statement->options, "adminmembers"));
  const struct list *groups = option_list(statement->options, "addroleto");
  const char *names = NULL;
  bool lacks_option = false;
  for (int i = 0; may_elevate && i < length(groups); i++) {
    struct role *group = groups->items[i];
    uint32_t id = resolve(group);
    may_elevate = is_grantable(id, call->user);
    lacks_option |= select_best_admin(call->user, id) == 0;
    names = names ? psprintf("%s, %s", names, quote_identifier(group->name)) : quote_identifier(group->name);
  }
  bool grants_later = may_elevate && lacks_option;
  if (grants_later) find_option(statement->options, "addroleto")->value = NULL;
  const char *bypass = is_manager(call->user) ? take_bypass(&statement->options) : NULL;
  run_call(call, 0);
  set_attribute(statement->name, bypass);
  if (grants_later) run_as_superuser(psprintf("GRANT %s TO %s", names, quote_identifier(statement->name)));
}

static void alter_role(struct call *call, bool may_elevate) {
  struct alter_role *statement = editable_statement(call);
  uint32_t role = resolve(statement->role);
  resolve_members(option_list(statement->options, "rolemembers"));
  const char *bypass = NULL;
  if (is_manager(call->user) && is_ordinary(role)) {
    omit_unchanged(&statement->options, "superuser", false);
    omit_unchanged(&statement->options, "isreplication", has_rolreplication(role));
    bypass = take_bypass(&statement->options);
  }
  const struct list *options = statement->options;
  if (layout->version == 15) {
    // Version 15 lets only a superuser alter a role that has REPLICATION, so that is removed during the statement.
    run_generated(psprintf(
      "SELECT format('ALTER ROLE %%I NOREPLICATION', rolname) FROM pg_authid "
      "WHERE oid = %u AND rolreplication AND NOT rolsuper AND oid IN (" MEMBERS("rds_replication") ")", role));
  }
  bool is_restricted =
    find_option(options, "superuser") || find_option(options, "isreplication") || find_option(options, "bypassrls");
  bool is_elevated = may_elevate && !is_restricted && is_ordinary(role) && select_best_admin(call->user, role) == 0;
  run_call(call, is_elevated ? ELEVATED : 0);
  set_attribute(statement->role->name, bypass);
}

static void drop_role(struct call *call, bool may_elevate) {
  const struct list *roles = ((struct drop_role *)call->statement)->roles;
  for (int i = 0; may_elevate && i < length(roles); i++) {
    const struct role *role = roles->items[i];
    uint32_t id = role->kind == NAMED_ROLE ? get_role_oid(role->name, true) : call->user;
    may_elevate = id == 0 || (id != call->user && is_ordinary(id));
  }
  run_call(call, may_elevate ? ELEVATED : 0);
}

static bool has_grant(uint32_t role, uint32_t member, const char *condition) {
  return first_value(psprintf("SELECT 1 FROM pg_auth_members WHERE roleid = %u AND member = %u AND %s", role, member, condition));
}

// REVOKE removes only the grant of its own user, and after an upgrade the superuser is the grantor of all memberships.
// The statement therefore runs for each of the two that has made a grant, apart from the ADMIN OPTION of a creator.
static void grant_one_role(struct call *call, bool is_grant, uint32_t role, uint32_t member) {
  if (!is_grantable(role, call->user)) return run_call(call, 0);
  uint32_t admin = select_best_admin(call->user, role);
  if (admin == 0) return run_call(call, ELEVATED);
  bool is_from_superuser = !is_grant && has_grant(role, member, psprintf("grantor = %d AND (inherit_option OR set_option)", SUPERUSER));
  if (!is_from_superuser || has_grant(role, member, psprintf("grantor = %u", admin))) run_call(call, 0);
  if (is_from_superuser) run_call(call, ELEVATED);
}

// Returns whether the user's own privileges suffice, so that the statement need not be divided.
static bool is_own_grant(const struct grant_role *statement, uint32_t user) {
  for (int i = 0; i < length(statement->roles); i++) {
    const char *name = ((struct named *)statement->roles->items[i])->name;
    uint32_t role = name ? get_role_oid(name, true) : 0;
    if (role == 0 || select_best_admin(user, role) == 0) return false;
    if (!statement->is_grant && first_value(psprintf(
      "SELECT 1 FROM pg_auth_members WHERE roleid = %u AND grantor = %d AND (inherit_option OR set_option)", role, SUPERUSER))) {
      return false;
    }
  }
  return true;
}

// pg_dumpall names the grantor of each membership, which is usually the superuser of another server. If the user cannot act
// for that role, the clause is ignored.
static void omit_foreign_grantor(struct grant_role *statement, uint32_t user) {
  struct role **grantor = layout->version < 16 ? &((struct old_grant_role *)statement)->grantor : &statement->grantor;
  if (*grantor == NULL || !statement->is_grant || !is_manager(user)) return;
  uint32_t id = get_rolespec_oid(*grantor, true);
  if (layout->version < 16 || id == 0 || !has_privs_of_role(user, id)) *grantor = NULL;
}

static void grant_role(struct call *call, bool may_elevate) {
  struct grant_role *statement = editable_statement(call);
  resolve_members(statement->members);
  omit_foreign_grantor(statement, call->user);
  if (!may_elevate || statement->grantor || is_own_grant(statement, call->user)) return run_call(call, 0);
  const struct list roles = *statement->roles, members = *statement->members;
  for (int i = 0; i < roles.length; i++) {
    for (int j = 0; j < members.length; j++) {
      *statement->roles = (struct list){roles.tag, 1, 1, roles.items + i};
      *statement->members = (struct list){members.tag, 1, 1, members.items + j};
      const char *name = ((struct named *)roles.items[i])->name;
      grant_one_role(call, statement->is_grant, name ? get_role_oid(name, false) : 0, resolve(members.items[j]));
    }
  }
}

static bool may_set_for_role(struct call *call) {
  struct set_for_role *statement = editable_statement(call);
  if (!is_manager(call->user) || statement->role == NULL || !is_ordinary(resolve(statement->role))) return false;
  // RESET ALL has no name. The setting `role` is checked against the role's memberships at each login.
  const char *name = statement->set->name;
  return name == NULL || strcmp(name, "role") == 0 || may_set_for_others(name)
    || first_value(psprintf(
      "SELECT 1 FROM pg_settings WHERE lower(name COLLATE \"C\") = lower(%s COLLATE \"C\") "
      "AND (context = 'user' OR has_parameter_privilege(%u::oid, name, 'SET'))", quote_literal_cstr(name), call->user));
}

static bool may_set_for_database(const struct call *call) {
  const struct set_for_database *statement = call->statement;
  return is_master(call->user) && (statement->set->name == NULL || may_set_for_others(statement->set->name))
    && first_value(psprintf(
      "SELECT 1 FROM pg_database WHERE datname = %s AND pg_has_role(%u::oid, datdba, 'USAGE')",
      quote_literal_cstr(statement->database), call->user));
}

// Returns whether a statement that changes no membership runs as the superuser.
static bool may_elevate_other(struct call *call, int tag) {
  if (tag == layout->set_for_role) return may_set_for_role(call);
  if (tag == layout->set_for_database) return may_set_for_database(call);
  const struct rename *rename = call->statement;
  const struct comment *comment = call->statement;
  const char *name = NULL;
  if (tag == layout->rename && rename->kind == ROLE_OBJECT) name = rename->name;
  if (tag == layout->comment && comment->kind == ROLE_OBJECT) name = comment->object->name;
  return name && is_manager(call->user) && is_ordinary(get_role_oid(name, true));
}

// MARK: The consequences of memberships

// Changes only the roles whose attribute is wrong, so that unrelated statements lock no common row.
static void update_replication(const char *former_members) {
  run_generated(psprintf(
    "SELECT format('ALTER ROLE %%I %%sREPLICATION', rolname, CASE WHEN rolreplication THEN 'NO' END) FROM pg_authid "
    "WHERE NOT rolsuper AND oid >= %d AND CASE WHEN oid IN (" MEMBERS("rds_replication") ") THEN NOT rolreplication "
    "ELSE rolreplication AND oid = ANY ('%s') END ORDER BY oid", FIRST_USER_OID, former_members));
}

// pg_hba.conf counts the ADMIN OPTION of a role's creator as a membership, so the creator of an IAM user could no longer
// log in with a password. A manager needs no such option. It is revoked, and the superuser takes over the dependent grants.
static void detach_managers_from_iam(void) {
  run_generated(
    "SELECT concat((SELECT string_agg(format('GRANT %s TO %s WITH INHERIT %s, SET %s%s;', roleid::regrole, member::regrole, "
    "inherit_option::text, set_option::text, CASE WHEN admin_option THEN ', ADMIN true' END), '') "
    "FROM pg_auth_members WHERE roleid = m.roleid AND grantor = m.member), "
    "format('REVOKE %s FROM %s CASCADE', roleid::regrole, member::regrole)) "
    "FROM pg_auth_members m JOIN pg_authid r ON r.oid = member WHERE roleid IN (" MEMBERS("rds_iam") ") "
    "AND rolcreaterole AND pg_has_role(member, to_regrole('rds_superuser'), 'USAGE') GROUP BY roleid, member "
    "HAVING bool_and(grantor = 10 AND admin_option AND NOT inherit_option AND NOT set_option)");
}

bool process_role_statement(struct call *call) {
  int tag = *(int *)call->statement;
  if (XactReadOnly) return false;
  void (*run)(struct call *, bool) = NULL;
  if (tag == layout->create_role) run = create_role;
  if (tag == layout->drop_role) run = drop_role;
  if (tag == layout->grant_role) run = grant_role;
  // The cluster's own ALTER ROLE must never wait for a row of another role.
  if (tag == layout->alter_role && !superuser()) run = alter_role;
  if (layout->version < 15) {
    // These versions get only BYPASSRLS, the statements of pg_dumpall, and the restriction of memberships.
    if (run == NULL || superuser()) return false;
    run(call, false);
    return true;
  }
  if (run == NULL) {
    if (!may_elevate_other(call, tag)) return false;
    run_call(call, ELEVATED);
    return true;
  }
  const char *former_members = first_value("SELECT ARRAY(" MEMBERS("rds_replication") ")");
  if (superuser()) {
    run_call(call, 0);
  } else {
    run(call, layout->version >= 16 && is_manager(call->user));
  }
  if (layout->version >= 16) detach_managers_from_iam();
  update_replication(former_members);
  return true;
}
