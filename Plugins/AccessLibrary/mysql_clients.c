// An audit plugin for MySQL and one for MariaDB, which do two things:
//
// - They refuse a client's login when only the cluster's reserved connections are left; see mysql_connections.c.
// - On a reader, they refuse a client's requests for the binary log and for positions in it. A reader has that log only
//   for its crash recovery, and does not write replicated changes to it.
//
// The numbers and the structures are those of each server's plugin_audit.h.
#define _GNU_SOURCE
#include <ctype.h>
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>

#include "mysql_clients.h"

// The refused statements get the error of a missing privilege, which tools expect. A replica stops at DUMP_ERROR.
enum { TOO_MANY_CONNECTIONS = 1040, ACCESS_DENIED = 1227, DUMP_ERROR = 1236, NO_BINARY_LOG = 1381 };
#define NO_LOG "This instance is a reader, so its binary log lacks the changes of the writer; connect to the cluster endpoint"

struct text { const char *bytes; size_t length; };

static bool is_text(struct text text, const char *wanted) {
  return text.length == strlen(wanted) && memcmp(text.bytes, wanted, text.length) == 0;
}

static const char cluster_user[] = "borealisadmin";
static bool is_reader;

static bool is_needed(void) {
  is_reader = getenv("BOREALIS_IS_READER") != NULL;
  return is_reader || getenv("BOREALIS_RESERVED_CONNECTIONS") != NULL;
}

// MARK: MySQL

enum { CONNECTION_EVENTS = 1, COMMAND_EVENTS = 8, QUERY_EVENTS = 9, EVENT_CLASSES = 13 };
enum { CONNECT = 1, START = 1, NESTED_START = 2, BINLOG_DUMP = 18, BINLOG_DUMP_GTID = 30 };
struct mysql_event {
  int kind, status;
  unsigned long connection;
  union { struct text user; int command, statement; };
};

static const struct text *statement_names;
static void (*set_error)(unsigned, const char *, int);

static int refuse(unsigned code, const char *text) { return set_error(code, text, 0), 1; }

static int notify_mysql(void *session, int class, const struct mysql_event *event) {
  // Each connection has a thread of its own, and the replication threads have no login.
  static __thread bool serves_client;
  if (class == CONNECTION_EVENTS) {
    serves_client = !is_text(event->user, cluster_user);
    return event->status != 0 || admit_login(!serves_client) ? 0 : refuse(TOO_MANY_CONNECTIONS, "Too many connections");
  }
  if (!serves_client) return 0;
  if (class == COMMAND_EVENTS) {
    return event->command == BINLOG_DUMP || event->command == BINLOG_DUMP_GTID ? refuse(DUMP_ERROR, NO_LOG) : 0;
  }
  static const char *const refused[] = {"show_master_status", "show_binary_log_status", "show_binlog_events", "show_relaylog_events", NULL};
  struct text name = statement_names[event->statement];
  for (const char *const *one = refused; *one; one++) {
    if (is_text(name, *one)) return refuse(ACCESS_DENIED, NO_LOG);
  }
  return is_text(name, "reset") ? refuse(ACCESS_DENIED, "RESET cannot be used on a reader, because it would stop replication") : 0;
}

void *mysql_client_audit(void) {
  static struct {
    int version;
    void *release;
    int (*notify)(void *, int, const struct mysql_event *);
    unsigned long masks[EVENT_CLASSES];
  } audit = {0x0401, NULL, notify_mysql, {[CONNECTION_EVENTS] = CONNECT}};
  statement_names = dlsym(RTLD_DEFAULT, "sql_statement_names");
  set_error = dlsym(RTLD_DEFAULT, "_Z10my_messagejPKci");
  if (!is_needed() || statement_names == NULL || set_error == NULL) return NULL;
  if (is_reader) audit.masks[COMMAND_EVENTS] = START, audit.masks[QUERY_EVENTS] = START | NESTED_START;
  return &audit;
}

// MARK: MariaDB

// MariaDB's audit plugins cannot refuse anything. They are called before a login is answered and before a statement is
// parsed, however, so this one closes the connection with an error, or replaces the statement.
enum { GENERAL_EVENTS = 0, LOG_OR_CONNECT = 0 };
struct short_text { const char *bytes; unsigned length; };
struct mariadb_event { unsigned kind; int error; unsigned long connection; struct short_text user, command, query; };

static const char *(*user_of)(void *session);
static void (*close_session)(void *session, unsigned error);
static bool (*set_query)(void *session, const char *, size_t);

// Returns whether a statement begins with a phrase in lower case. Spaces and comments may precede each word.
static bool begins_with(struct short_text query, const char *phrase) {
  const char *at = query.bytes, *end = at + query.length;
  for (bool is_between_words = true; *phrase; phrase++) {
    while (is_between_words && at < end) {
      const char *closing = end - at > 3 && memcmp(at, "/*", 2) == 0 ? memmem(at + 2, (size_t)(end - at - 2), "*/", 2) : NULL;
      if (closing == NULL && !isspace((unsigned char)*at)) break;
      at = closing ? closing + 2 : at + 1;
    }
    is_between_words = *phrase == ' ';
    if (!is_between_words && (at == end || tolower((unsigned char)*at++) != *phrase)) return false;
  }
  return true;
}

static bool asks_for_log(struct short_text query) {
  // Replicas and other consumers send the last of these before they request the log. They report its error, whereas they
  // would only reconnect after the connection was closed.
  static const char *const refused[] = {
    "show master status", "show binlog status", "show binlog events", "show relaylog", "show status like 'binlog_snapshot",
    "select binlog_gtid_pos (", "set @master_binlog_checksum", NULL};
  const char *const *phrase = refused;
  while (*phrase && !begins_with(query, *phrase)) phrase++;
  return *phrase != NULL;
}

static void notify_mariadb(void *session, unsigned class, const struct mariadb_event *event) {
  const char *user = event->kind == LOG_OR_CONNECT && event->error == 0 && session ? user_of(session) : NULL;
  if (user == NULL) return;
  // The connection event comes after the answer to a login. It matters only if the server has omitted the log event.
  struct text command = {"Connect", 7};
  if (class == GENERAL_EVENTS) command = (struct text){event->command.bytes, event->command.length};
  bool is_cluster = strcmp(user, cluster_user) == 0;
  if (is_text(command, "Connect") && !admit_login(is_cluster)) close_session(session, TOO_MANY_CONNECTIONS);
  if (!is_reader || is_cluster) return;
  if (is_text(command, "Binlog Dump")) close_session(session, NO_BINARY_LOG);
  if (is_text(command, "Query") && asks_for_log(event->query)) {
    static const char refusal[] = "SIGNAL SQLSTATE '42000' SET MYSQL_ERRNO = 1227, MESSAGE_TEXT = '" NO_LOG "'";
    set_query(session, refusal, sizeof refusal - 1);
  }
}

void *mariadb_client_audit(void) {
  static struct {
    int version;
    void *release;
    void (*notify)(void *, unsigned, const struct mariadb_event *);
    unsigned long mask;
  } audit = {0x0302, NULL, notify_mariadb, 1 << GENERAL_EVENTS | 1 << CONNECTION_EVENTS};
  user_of = dlsym(RTLD_DEFAULT, "thd_user_name");
  close_session = dlsym(RTLD_DEFAULT, "_Z16close_connectionP3THDj");
  set_query = dlsym(RTLD_DEFAULT, "_Z11alloc_queryP3THDPKcm");
  return is_needed() && user_of && close_session && set_query ? &audit : NULL;
}
