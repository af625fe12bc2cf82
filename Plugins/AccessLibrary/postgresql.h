// What the files that implement rds_superuser share. MasterUser.md describes their design.
#pragma once
#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "postgresql_layout.h"
#include "startup.h"

static inline int length(const struct list *list) { return list ? list->length : 0; }
static inline void *statement_of(void *plan) { return *(void **)((char *)plan + layout->statement_offset); }

// The arguments of ProcessUtility, the statement in `plan`, and the caller's user and security context.
struct call {
  void *plan;
  const char *text;
  bool is_read_only;
  int kind;
  void *rest[4], *statement;
  uint32_t user;
  int context;
};

// The library's flags of the security context, which the server preserves without reading them.
enum { ELEVATED = 1 << 16, OWN_STATEMENT = 1 << 17, UNPRIVILEGED_SCRIPT = 1 << 18 };

// The symbols are weak, because MySQL loads this library too.
#define SERVER extern __attribute__((weak))
SERVER void GetUserIdAndSecContext(uint32_t *, int *), SetUserIdAndSecContext(uint32_t, int);
SERVER bool superuser(void), superuser_arg(uint32_t);
SERVER uint32_t get_role_oid(const char *, bool is_optional), get_rolespec_oid(const struct role *, bool is_optional);
SERVER const char *quote_literal_cstr(const char *), *psprintf(const char *, ...);
SERVER const char *GetConfigOption(const char *, bool is_optional, bool is_restricted);
SERVER void SetConfigOption(const char *name, const char *value, int context, int source), CommandCounterIncrement(void);
SERVER int NewGUCNestLevel(void);
SERVER void AtEOXact_GUC(bool commits, int level), *GetLatestSnapshot(void), PushActiveSnapshot(void *), PopActiveSnapshot(void);

#pragma GCC visibility push(hidden)
// The user who runs the script of an extension that is created with UNPRIVILEGED_SCRIPT.
extern uint32_t script_user;
// Returns from the superuser to `script_user` once the script of such an extension has begun.
void drop_script_privileges(void);
// Changes a setting until the caller passes the result to AtEOXact_GUC.
int set_temporarily(const char *name, const char *value);
// Sends a message. From LEVEL_ERROR on it does not return, and the abort restores the user and the settings.
void raise_message(int level, const char *message, const char *hint);
// Returns the first value of a query, or null. The query runs as the superuser, and sees the latest commits.
const char *first_value(const char *query);
// Runs each value of a query as a statement of the superuser.
void run_generated(const char *query);
void run_as_superuser(const char *sql);
// Runs the caller's statement, as the superuser if `flags` has ELEVATED. It may be called several times.
void run_call(struct call *call, int flags);
// Replaces the statement, which may belong to a cached plan, by a copy that can be changed, and returns that.
void *editable_statement(struct call *call);
struct option *find_option(const struct list *options, const char *name);

// These run the statement and return true, or return false if it needs no special treatment.
bool process_object_statement(struct call *call), process_subscription_statement(struct call *call);
bool process_role_statement(struct call *call);
extern char *allowed_extensions;
const char *creatable_extensions(void);
bool is_privileged_role(uint32_t role), may_set_for_others(const char *setting);
void install_guards(void), install_dispatcher(void), guard_connection(int socket);
#pragma GCC visibility pop
