// Makes PostgreSQL keep a role's SCRAM verifier if ALTER ROLE sets the password that the role already has.
//
// The connection proxy logs in with a key that it has recovered from a client's login, and that fits only one salt. It
// never sees the password, so it cannot distinguish a new salt from a new password, which must revoke that key. Only
// the server can, and only if the statement has the password in clear text.
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

// The offset of PlannedStmt.utilityStmt and the node tag of AlterRoleStmt, for each major version.
static const struct layout {
  int version, statement_offset, alter_role;
} layouts[] = {{15, 112, 287}, {16, 120, 167}, {17, 120, 183}, {18, 144, 186}}, *layout;

// The first fields of the nodes String, DefElem, List and AlterRoleStmt.
struct string { int tag; const char *text; };
struct option { int tag; const char *space, *name; struct string *value; };
struct options { int tag, count, capacity; struct option **items; };
struct alter_role { int tag; void *role; struct options *options; };

enum { CLEAR_TEXT = 0, MATCHES = 0 };

typedef void utility_function(void *plan, const char *text, bool is_read_only, int context, void *, void *, void *, void *);
// The symbols are weak, because MySQL loads this library too.
#define SERVER extern __attribute__((weak))
SERVER utility_function standard_ProcessUtility, *ProcessUtility_hook;
SERVER void (*shmem_startup_hook)(void);
SERVER void *check_password_hook, *copyObjectImpl(const void *);
SERVER uint32_t get_role_oid(const char *, bool is_optional), get_rolespec_oid(const void *, bool is_optional);
SERVER bool is_member_of_role_nosuper(uint32_t member, uint32_t group);
SERVER const char *GetUserNameFromId(uint32_t, bool is_optional), *get_role_password(const char *, const char **detail);
SERVER const char *GetConfigOption(const char *, bool is_optional, bool is_restricted), *psprintf(const char *, ...);
SERVER int get_password_type(const char *);
SERVER int plain_crypt_verify(const char *role, const char *verifier, const char *password, const char **detail);

static utility_function *next;
static void (*next_startup)(void);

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
  return plain_crypt_verify(name, verifier, password, &detail) == MATCHES ? verifier : password;
}

static bool has_layout(void) {
  for (size_t i = 0; layout == NULL && sizeof(void *) == 8 && i < sizeof layouts / sizeof *layouts; i++) {
    if (layouts[i].version == atoi(GetConfigOption("server_version_num", false, false)) / 10000) layout = &layouts[i];
  }
  return layout != NULL;
}

static struct alter_role *statement_of(void *plan) {
  return *(struct alter_role **)((char *)plan + layout->statement_offset);
}

static void process(void *plan, const char *text, bool is_read_only, int kind, void *a, void *b, void *c, void *d) {
  if (statement_of(plan)->tag == layout->alter_role) {
    // The original may be a cached plan.
    plan = copyObjectImpl(plan);
    struct alter_role *statement = statement_of(plan);
    for (int i = 0; statement->options && i < statement->options->count; i++) {
      struct option *option = statement->options->items[i];
      if (strcmp(option->name, "password") != 0 || option->value == NULL) continue;
      option->value->text = keeping_verifier(get_rolespec_oid(statement->role, true), option->value->text);
    }
  }
  next(plan, text, is_read_only, kind, a, b, c, d);
}

// Runs in the postmaster when its settings exist, and again after each crash of a backend.
static void install(void) {
  if (next_startup) next_startup();
  if (next || !has_layout()) return;
  next = ProcessUtility_hook ? ProcessUtility_hook : standard_ProcessUtility;
  ProcessUtility_hook = process;
}

__attribute__((constructor)) static void await_startup(void) {
  if (&shmem_startup_hook == NULL) return;
  next_startup = shmem_startup_hook;
  shmem_startup_hook = install;
}
