// The parts of PostgreSQL's binary interface that the code for the master user needs, and that are the same in all
// versions that use them. Tests/EndToEnd/Operations/library_layout.c compares them with the headers of a server.
#pragma once
#include "layout.h"

enum { SUPERUSER = 10, CATALOG_SCHEMA = 11, AUTHID = 1260, AUTHID_TOAST = 4175, COLUMN_OWNER = 4, COLUMN_PASSWORD = 11 };
enum { LOCAL_USER_CHANGE = 1, UNTIL_END_OF_LEVEL = 2, BEFORE_COMMIT = 5, NESTED_STATEMENT = 1 };
enum { ORDINARY_LOCKS = 1, SHARE_UPDATE_EXCLUSIVE = 4, CLEAR_TEXT = 0, PASSWORD_MATCHES = 0 };
enum { NAMED_ROLE = 0, ROLE_OBJECT = 33, SCHEMA_OBJECT = 36 };
// The kinds of ALTER SUBSCRIPTION. SKIP has this number in version 15.
enum { CHANGE_CONNECTION = 1, SKIP_TRANSACTION = 7 };

// The first fields of the server's nodes. An empty list is null.
struct list { int tag, length, capacity; void **items; };
// String, AccessPriv, and the statements whose first field is a name.
struct named { int tag; const char *name; };
// DefElem and RoleSpec.
struct option { int tag; const char *space, *name; void *value; };
struct role { int tag, kind; const char *name; };
// Query, RangeTblEntry before version 16, and RTEPermissionInfo.
struct query { int tag, command, source; uint64_t identifier; bool sets_tag; int *statement; };
struct range_entry { int tag, kind; uint32_t table; };
struct permission { int tag; uint32_t table; bool inherits; uint64_t privileges; uint32_t user; };

// ParseState and BackgroundWorker.
struct parse_state { void *parent; const char *text; };
struct worker { char name[96], type[96]; int flags, start_time, restart_time; char library[96]; };

// The first fields of the statements.
struct set { int tag, kind; const char *name; struct list *values; };
struct create_extension { int tag; const char *name; bool is_optional; struct list *options; };
struct grant { int tag; bool is_grant; int scope, kind; struct list *objects, *privileges, *grantees; bool has_option; };
struct create_publication { int tag; const char *name; void *options, *tables; bool is_for_all_tables; };
struct create_subscription { int tag; const char *name, *connection; };
struct alter_subscription { int tag, kind; const char *name, *connection; };
struct alter_owner { int tag, kind; void *relation; struct named *object; struct role *owner; };
struct create_role { int tag, kind; const char *name; struct list *options; };
struct alter_role { int tag; struct role *role; struct list *options; };
struct drop_role { int tag; struct list *roles; };
struct set_for_role { int tag; struct role *role; const char *database; struct set *set; };
struct set_for_database { int tag; const char *database; struct set *set; };
struct rename { int tag, kind, relation_kind; void *relation, *object; const char *name; };
struct comment { int tag, kind; struct named *object; };
// The fields after `is_grant` are those of version 16 and later.
struct grant_role { int tag; struct list *roles, *members; bool is_grant; struct list *options; struct role *grantor; };
struct old_grant_role { int tag; struct list *roles, *members; bool is_grant, has_option; struct role *grantor; };

// LOCKTAG, and the first fields of SPITupleTable.
struct lock_tag { uint32_t database, table, page; uint16_t row; uint8_t kind, method; };
struct rows { void *columns, **rows; uint64_t count; };
