// What the guards against differences between a MySQL or MariaDB reader and its writer share.
// Plugins/ComputeEngine/MySQLReaders.md explains them.
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#pragma GCC visibility push(hidden)

// MARK: mysql_variables.c

// Finds the server's functions, and returns whether it has all of them. The other functions require that.
int find_server_functions(void);
extern int is_mariadb;

// Returns a system variable, or null if this server has none of that name.
void *find_variable(const char *name);
// Returns what SHOW VARIABLES would format: the address of a number, of a text, or of a pointer to a text.
void *shown_value(void *variable, void *session);
// Return the address at which the value of one of the server's own variables is stored. On MariaDB, it must be a number.
void *session_storage(void *variable, void *session);
void *global_storage(void *variable);
// Returns whether the calling thread's statement has a text, in any case.
int statement_contains(void *session, const char *text);

// MARK: mysql_ddl_settings.c

void prepare_ddl_settings(void);
// Enclose a statement whose event the thread of another session may sync to the binary log.
void begin_ddl(void *session);
void end_ddl(void *session);
int is_ddl_running(void);
// Records the settings of the DDL in a range of a binary log file. `session` is that of the calling thread, or null.
void record_logged_ddl(int file, unsigned long file_number, off_t start, off_t end, void *session);
// Is called when the positions begin again after a RESET, at which every reader gets a new server.
void forget_logged_ddl(void);
extern struct status_variable { const char *name; void *value; int type, scope; } ddl_status_variables[];

// MARK: mysql_row_settings.c

// The session settings that the expression of a generated column can depend on.
struct row_settings {
  // A query event carries these.
  const void *time_zone, *locale;
  uint64_t sql_mode;
  // The name of the savepoint carries these.
  uint32_t division_digits, encryption_mode;
};

void prepare_row_settings(void);
struct row_settings row_settings_of(void *session);
// This function is only for MySQL.
void set_row_settings(void *session, struct row_settings settings);
// Returns whether a replication thread could have other values than the session of those that no event carries.
int needs_named_settings(struct row_settings settings);
// Returns whether a session of MariaDB has another time zone than the global one.
int has_own_time_zone(void *session);
// Makes the events of the current statement carry the session's time zone.
void log_time_zone(void *session);
// Writes a SAVEPOINT with the session's settings to the transaction's part of the binary log.
void log_row_settings(void *session);
// Gives a replication thread the settings in the name of such a savepoint, and ignores any other statement.
void adopt_row_settings(void *session, const char *statement, size_t length);
void restore_row_settings(void *session);

// MARK: mysql_guards.c and mariadb_guards.c

// Each returns the descriptor of an audit plugin, or null if the guards are off or the server is another.
void *mysql_guards_audit(void);
void *mariadb_guards_audit(void);
int start_mysql_guards(void *plugin);
int start_mariadb_guards(void *plugin);
// Returns the calling thread's session on a MariaDB writer that guards its readers, and null otherwise.
void *mariadb_session(void);
// Discards what is known about the definitions of tables.
void note_mariadb_ddl(void);
// Writes a new file on a reader, and returns whether `AlterationGuard` has allowed that.
int ask_reader_guard(const char *prefix, unsigned long connection);
// Asks in the same way, and never returns after a refusal.
void stop_unless_allowed(const char *prefix, unsigned long connection);

#pragma GCC visibility pop
