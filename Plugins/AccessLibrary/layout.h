// The parts of PostgreSQL's binary interface that differ between major versions, and those that all files use. A minor
// version never changes them. Tests/EndToEnd/Operations/library_layout.c compares them with the headers of a server.
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// A row omits the values that the library does not use on its version.
struct layout {
  int version;
  // The offset of PlannedStmt.utilityStmt, the system cache PROCOID, and the message level ERROR.
  int statement_offset, function_cache, error_level;
  // The offset of RangeTblEntry.requiredPerms, which `checkAsUser` follows. Version 16 has moved both to another node.
  int privileges_offset;
  // The node tags of the statements.
  int create_extension, update_extension, create_publication, create_subscription, alter_subscription;
  int create_role, alter_role, set_for_role, drop_role, grant_role, set_for_database, rename, comment, set, grant, alter_owner;
  // OBJECT_SUBSCRIPTION, and ALTER_SUBSCRIPTION_ENABLED, which follows the kinds that change the tables of a subscription.
  int subscription_object, enable_subscription;

  // The other values belong to the session reports. These are the node tag of ReturnSetInfo, and IDLE_SESSION_TIMEOUT.
  int result_tag, idle_timer;
  // GUC_CUSTOM_PLACEHOLDER, and the offsets of config_int.check_hook and config_real.assign_hook.
  int placeholder_flag, check_offset, assign_offset;
  // The size of the keys of compiled functions, the offsets of fn_hashkey, fn_xmin and use_count, and the name of their table.
  int function_key_size, function_key_offset, function_xmin_offset, function_use_offset;
  const char *functions;
};

// The contexts and the sources of settings.
enum { AT_START = 1, BY_SUPERUSER = 5, BY_USER = 6 };
enum { SOURCE_DEFAULT = 0, SOURCE_COMPUTED = 1, SOURCE_ALL_ROLES = 5, SOURCE_STARTUP = 9, SOURCE_OVERRIDE = 10, SOURCE_SESSION = 13 };
// The levels of messages. Version 13 has other numbers for the last two.
enum { LEVEL_SILENT = 10, LEVEL_NOTICE = 18, LEVEL_ERROR = 21, LEVEL_FATAL = 22 };
enum { FIRST_USER_OID = 16384, FUNCTION_STARTS = 0 };

// FmgrInfo. The handler of a language keeps the compiled function in `compiled`.
struct call_target { void *address; uint32_t oid; void *flags, *compiled, *rest[2]; };

// The types of ProcessUtility_hook since version 14, and of fmgr_hook.
typedef void utility_function(void *plan, const char *text, bool is_read_only, int context, void *, void *, void *, void *);
typedef void call_function(int event, struct call_target *, uintptr_t *state);

#pragma GCC visibility push(hidden)
// The row of this server. No hook is installed without one.
extern const struct layout *layout;
// Returns the row of a major version, or null.
const struct layout *find_layout(int version);
#pragma GCC visibility pop
