// Makes PostgreSQL keep a role's SCRAM verifier if ALTER ROLE sets the password that the role already has.
//
// The connection proxy logs in with a key that it has recovered from a client's login, and that fits only one salt. It
// never sees the password, so it cannot distinguish a new salt from a new password, which must revoke that key. Only
// the server can, and only if the statement has the password in clear text.
#include "postgresql.h"

SERVER utility_function standard_ProcessUtility, *ProcessUtility_hook;
SERVER void *check_password_hook, *copyObjectImpl(const void *);
SERVER bool is_member_of_role_nosuper(uint32_t member, uint32_t group);
SERVER const char *GetUserNameFromId(uint32_t, bool is_optional), *get_role_password(const char *, const char **detail);
SERVER int get_password_type(const char *);
SERVER int plain_crypt_verify(const char *role, const char *verifier, const char *password, const char **detail);

static utility_function *next;

// Returns the role's verifier if a new one for `password` would differ only in its salt, and otherwise `password`.
static const char *keeping_verifier(uint32_t role, const char *password) {
  // A module that checks new passwords must see them in clear text.
  if (role == 0 || check_password_hook || get_password_type(password) != CLEAR_TEXT) return password;
  // During a password rotation, a new verifier is what revokes the previous password.
  uint32_t rotating = get_role_oid("borealis_rotating", true);
  if (rotating != 0 && is_member_of_role_nosuper(role, rotating)) return password;
  if (strcmp(GetConfigOption("password_encryption", false, false), "scram-sha-256") != 0) return password;
  const char *detail, *name = GetUserNameFromId(role, false), *verifier = get_role_password(name, &detail);
  const char *iterations = GetConfigOption("scram_iterations", true, false);
  const char *start = psprintf("SCRAM-SHA-256$%s:", iterations ? iterations : "4096");
  if (verifier == NULL || strncmp(verifier, start, strlen(start)) != 0) return password;
  return plain_crypt_verify(name, verifier, password, &detail) == PASSWORD_MATCHES ? verifier : password;
}

static void process(void *plan, const char *text, bool is_read_only, int kind, void *a, void *b, void *c, void *d) {
  if (*(int *)statement_of(plan) == layout->alter_role) {
    // The original may be a cached plan.
    plan = copyObjectImpl(plan);
    struct alter_role *statement = statement_of(plan);
    const struct option *option = find_option(statement->options, "password");
    struct named *password = option ? option->value : NULL;
    if (password) password->name = keeping_verifier(get_rolespec_oid(statement->role, true), password->name);
  }
  next(plan, text, is_read_only, kind, a, b, c, d);
}

void install_same_password(void) {
  next = ProcessUtility_hook ? ProcessUtility_hook : standard_ProcessUtility;
  ProcessUtility_hook = process;
}
