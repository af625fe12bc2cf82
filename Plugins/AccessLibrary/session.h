// The declarations that the files of the session reports share. Sessions.md describes the design.
#define _GNU_SOURCE
#include <setjmp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "session_layout.h"
#include "startup.h"

// The symbols are weak, because MySQL loads this library too.
#define SERVER extern __attribute__((weak))
SERVER struct memory *TopMemoryContext, *CurrentMemoryContext;
SERVER int MyProcPid;
SERVER void pfree(void *), StartTransactionCommand(void), CommitTransactionCommand(void);
SERVER void initStringInfo(struct bytes *), appendBinaryStringInfo(struct bytes *, const void *, int);
SERVER uint64_t hash_bytes_extended(const void *, int length, uint64_t seed);
SERVER struct table *hash_create(const char *name, long count, const struct table_options *, int flags);
SERVER void *hash_search(struct table *, const void *key, int action, bool *is_found);
SERVER void hash_seq_init(struct table_scan *, struct table *), *hash_seq_search(struct table_scan *);
SERVER long hash_get_num_entries(struct table *);
SERVER const char *GetConfigOption(const char *, bool is_optional, bool is_restricted);
SERVER char *text_to_cstring(uintptr_t);
SERVER bool superuser(void), IsTransactionOrTransactionBlock(void);

#define FOR_EACH_ENTRY(type, entry, table) \
  struct table_scan entry##_scan; \
  if (table) hash_seq_init(&entry##_scan, table); \
  for (type *entry; table && (entry = hash_seq_search(&entry##_scan));)

#pragma GCC visibility push(hidden)

// session_support.c
void append(struct bytes *, const void *, size_t), append_text(struct bytes *, const char *);
bool is_equal(const struct bytes *, const struct bytes *);
// Copies `current` to `known`, and returns whether they were different.
bool update(struct bytes *known, const struct bytes *current);
// Returns whether a word is in a list that has a space after each word. An entry that ends with * is a prefix.
bool is_among(const char *word, const char *list);
// Raises an error with a SQLSTATE, and so does not return.
void raise_error(int level, const char *state, const char *message);
// Returns false if `body` raises an error, which the caller must then raise again or roll back.
bool attempt(void (*body)(void *), void *argument);
// Returns a private hash table of the server, or null if it does not exist or has an unknown layout.
struct table *find_table(const char *name, size_t key_size);
// Returns the entry of a built-in function, by the name of its C function.
struct builtin *find_builtin(const char *name);
bool replace_builtin(const char *name, sql_function *replacement), is_replaced(uint32_t function);

// session.c
extern bool has_temporary_objects;
void send_report(char kind, const void *, size_t), pin_permanently(const char *reason);
// Returns whether the proxy cannot give this connection to another client now. A signal handler may call it.
bool is_occupied(void);

// session_settings.c
bool install_settings(void), begin_settings(void), is_proxy_connection(void);
void collect_defaults(struct bytes *), adopt_defaults(struct bytes);
// Returns the settings that can move, and sets `has_privileged_settings` if there are others.
const struct bytes *collect_settings(void);
extern bool has_privileged_settings;
void restore_settings(struct bytes), restore_application(const char *name);
void note_analysis(void), note_immutable_call(bool is_planning), inherit_caches(void);
// Makes the next change of client drop all caches, or only the plans.
void distrust_caches(void), distrust_plans(void);
// Drops what earlier clients have cached, if it depends on a setting that has just changed.
void note_setting(void);
// Drops a PL/pgSQL function that an earlier client may have compiled with other schemas in its search path.
void note_function(uint32_t function);
// Sends a pending change of the settings that decide how the text of a statement is read.
void report_syntax(void);

// session_times.c
bool begin_times(void);

// session_sequences.c
bool begin_sequences(void);
const struct bytes *collect_sequences(void);
void restore_sequences(struct bytes, bool keeps_cached_values), drop_cached_values(void);

// session_statements.c
bool install_statements(void), has_sql_statements(void);
void note_parse(void), inherit_statements(bool drops_all);
// Runs a utility statement with the command tag `tag`, by calling `body`.
void run_with_own_statements(const char *tag, const struct named_statement *, void (*body)(void *), void *argument);

// session_clients.c
bool install_clients(void);
void begin_clients(void), serve_client(uint32_t id), check_client(void);
void note_sequences(const struct bytes *);
bool are_latest_sequences(const struct bytes *);
void note_notification(const char *channel, const char *payload);
uint32_t sender_of_notification(uint32_t process, const char *channel, const char *payload);

#pragma GCC visibility pop
