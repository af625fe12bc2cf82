// Finds the system variables of a MySQL or MariaDB server by name, so that the library needs no layout of a session.
//
// No lock is taken, because the binary log's sync also reads values, and SET GLOBAL can hold the lock of the variables
// while it waits for the binary log.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <string.h>

#include "mysql_guards.h"

enum { SESSION_SCOPE = 1, GLOBAL_SCOPE = 2 };
struct string_view { size_t length; const char *bytes; };
struct lex_string { const char *bytes; size_t length; };

int is_mariadb;
static void *(*find)(const char *, size_t);
static void *(*mariadb_value)(void *, void *, int, const struct lex_string *);
static void *(*mysql_value)(void *, void *, int, struct string_view);
static void *(*mysql_session_storage)(void *, void *), *(*mysql_global_storage)(void *);
static struct lex_string *(*mariadb_statement)(void *), (*mysql_statement)(void *);
static const struct lex_string no_component = {"", 0};

int find_server_functions(void) {
  find = dlsym(RTLD_DEFAULT, "_Z19intern_find_sys_varPKcm");
  mariadb_value = dlsym(RTLD_DEFAULT, "_ZNK7sys_var9value_ptrEP3THD13enum_var_typePK25st_mysql_const_lex_string");
  mysql_value =
    dlsym(RTLD_DEFAULT, "_ZN7sys_var9value_ptrEP3THD13enum_var_typeSt17basic_string_viewIcSt11char_traitsIcEE");
  mysql_session_storage = dlsym(RTLD_DEFAULT, "_ZN7sys_var15session_var_ptrEP3THD");
  mysql_global_storage = dlsym(RTLD_DEFAULT, "_ZN7sys_var14global_var_ptrEv");
  mariadb_statement = dlsym(RTLD_DEFAULT, "thd_query_string");
  mysql_statement = dlsym(RTLD_DEFAULT, "_Z16thd_query_unsafeP3THD");
  is_mariadb = mariadb_value != NULL;
  if (is_mariadb) return find && mariadb_statement;
  return find && mysql_value && mysql_session_storage && mysql_global_storage && mysql_statement;
}

void *find_variable(const char *name) { return find(name, strlen(name)); }

// Both servers return the global value of a variable that has no other.
void *shown_value(void *variable, void *session) {
  return is_mariadb ? mariadb_value(variable, session, SESSION_SCOPE, &no_component)
                    : mysql_value(variable, session, SESSION_SCOPE, (struct string_view){0, ""});
}

void *session_storage(void *variable, void *session) {
  return is_mariadb ? shown_value(variable, session) : mysql_session_storage(variable, session);
}

void *global_storage(void *variable) {
  return is_mariadb ? mariadb_value(variable, NULL, GLOBAL_SCOPE, &no_component) : mysql_global_storage(variable);
}

int statement_contains(void *session, const char *text) {
  struct lex_string statement = is_mariadb ? *mariadb_statement(session) : mysql_statement(session);
  for (size_t at = 0, length = strlen(text); at + length <= statement.length; at++) {
    if (strncasecmp(statement.bytes + at, text, length) == 0) return 1;
  }
  return 0;
}
