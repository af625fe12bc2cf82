// A shared library that MySQL and MariaDB servers load. It gives them what they lack:
//
// - An allow-list. The library is preloaded, and its `accept` refuses TCP clients outside the networks in the file that
//   BOREALIS_ALLOWED_NETWORKS names. Each line of that file is "all" or a range in CIDR notation.
// - IAM database authentication. The library is also the authentication plugin AWSAuthenticationPlugin, which passes
//   the user and the token to the cluster's process at the loopback port BOREALIS_LOGIN_PORT, as an LDAP bind request.
// - On a MySQL reader, for which BOREALIS_IS_READER is set, the refusal of XA statements and the check of ALTER TABLE.
//
// mysql_clients.c has further plugins. PostgreSQL loads the library only for the other source files.
//
// One file serves both servers and needs the headers of neither, so it declares the few structures that it uses.
// Both servers check the interface versions below, and refuse the plugin if their own differ in the first byte.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "keepalive.h"
#include "mysql_clients.h"
#include "mysql_guards.h"
#include "topology.h"

// MARK: The allow-list

static int is_in_range(int family, const uint8_t *address, char *range) {
  uint8_t first[16];
  char *slash = strchr(range, '/');
  if (slash == NULL) return strcmp(range, "all\n") == 0;
  *slash = 0;
  int bits = atoi(slash + 1);
  if (inet_pton(family, range, first) != 1 || bits < 0 || bits > (family == AF_INET ? 32 : 128)) return 0;
  return memcmp(address, first, bits / 8) == 0
    && (bits % 8 == 0 || (address[bits / 8] ^ first[bits / 8]) >> (8 - bits % 8) == 0);
}

static int is_allowed(int client) {
  const char *path = getenv("BOREALIS_ALLOWED_NETWORKS");
  union { struct sockaddr any; struct sockaddr_in v4; struct sockaddr_in6 v6; struct sockaddr_storage storage; } peer;
  socklen_t size = sizeof peer;
  if (getpeername(client, &peer.any, &size) != 0) return 0;
  int family = peer.any.sa_family;
  if (path == NULL || (family != AF_INET && family != AF_INET6)) return 1;
  const uint8_t *address = family == AF_INET ? (const uint8_t *)&peer.v4.sin_addr : peer.v6.sin6_addr.s6_addr;
  if (family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&peer.v6.sin6_addr)) family = AF_INET, address += 12;
  FILE *file = fopen(path, "re");
  if (file == NULL) return 0;
  char line[64];
  int is_found = 0;
  while (!is_found && fgets(line, sizeof line, file) != NULL) is_found = is_in_range(family, address, line);
  fclose(file);
  return is_found;
}

// Sends an error to a client outside the allow-list, and shuts its socket down. The descriptor is still returned to the
// server, which can neither read from it nor write to it.
static int admit(int client) {
  if (client >= 0) borealis_set_keepalive(client);
  if (client < 0) return client;
  if (is_allowed(client)) return note_accepted(client), client;
  static const char text[] = "This address is not in the cluster's allow-list; add it with `borealis allow`";
  // An error packet with the sequence number 0 and the code 1130, ER_HOST_NOT_PRIVILEGED.
  uint8_t packet[7 + sizeof text - 1] = {3 + sizeof text - 1, 0, 0, 0, 0xFF, 1130 & 255, 1130 >> 8};
  memcpy(packet + 7, text, sizeof text - 1);
  send(client, packet, sizeof packet, MSG_NOSIGNAL | MSG_DONTWAIT);
  shutdown(client, SHUT_RDWR);
  return client;
}

static int (*system_accept4)(int, __SOCKADDR_ARG, socklen_t *, int);

int accept4(int listener, __SOCKADDR_ARG address, socklen_t *size, int flags) {
  return admit(system_accept4(listener, address, size, flags));
}
int accept(int listener, __SOCKADDR_ARG address, socklen_t *size) {
  return admit(system_accept4(listener, address, size, 0));
}

// Prints a line if this library's `accept` is in effect. The cluster looks for that line in the server's log, because
// the allow-list is not enforced if the library was not preloaded.
__attribute__((constructor)) static void announce(void) {
  system_accept4 = dlsym(RTLD_NEXT, "accept4");
  Dl_info own, used;
  if (getenv("BOREALIS_ALLOWED_NETWORKS") && dladdr((void *)announce, &own) && dladdr(dlsym(RTLD_DEFAULT, "accept"), &used)
    && own.dli_fbase == used.dli_fbase) {
    fputs("Borealis access control is loaded\n", stderr);
  }
  unsetenv("LD_PRELOAD");
}

// MARK: Statements on a MySQL reader

// An audit plugin can refuse a statement. The numbers are those of plugin_audit.h.
enum { COMMAND_EVENTS = 8, QUERY_EVENTS = 9, EVENT_CLASSES = 13, START = 1, NESTED_START = 2 };
enum { READ_ONLY_ERROR = 1290 };
struct query_event { int kind, status; unsigned long connection; int statement; };
static const struct { const char *text; size_t length; } *statement_names;

static int refuse(const char *text) {
  void (*set_error)(unsigned, const char *, int) = dlsym(RTLD_DEFAULT, "_Z10my_messagejPKci");
  if (set_error != NULL) set_error(READ_ONLY_ERROR, text, 0);
  return 1;
}

static int check_statement(void *session, int class, const struct query_event *event) {
  // Only a client's thread sees command events, which distinguishes it from the replication threads.
  static __thread int serves_client;
  if (class == COMMAND_EVENTS) serves_client = 1;
  const char *name = class == QUERY_EVENTS ? statement_names[event->statement].text : NULL;
  if (name == NULL) return 0;
  // MySQL lets any client of a read-only server commit a transaction that replication has prepared.
  if (serves_client && strncmp(name, "xa_", 3) == 0 && strcmp(name, "xa_recover") != 0) {
    return refuse("This instance is read-only, so it cannot execute XA statements; connect to the cluster endpoint");
  }
  // The rebuild of a table in the system tablespace creates no file, which `AlterationGuard` would otherwise notice.
  if (!serves_client && strcmp(name, "alter_table") == 0 && !ask_reader_guard("#sql-check", event->connection)) {
    return refuse("This reader does not repeat this ALTER TABLE; it gets a new server with the writer's table");
  }
  return 0;
}

static struct {
  int version;
  void *release;
  int (*notify)(void *, int, const struct query_event *);
  unsigned long masks[EVENT_CLASSES];
} reader_audit = {0x0401, NULL, check_statement, {[COMMAND_EVENTS] = START, [QUERY_EVENTS] = START | NESTED_START}};

// MARK: IAM database authentication

enum { TOKEN_BYTES_MAX = 8192, USER_BYTES_MAX = 1024, LOGIN_ACCEPTED = -1, LOGIN_REFUSED = 0 };

// The first fields of the server's MYSQL_PLUGIN_VIO and MYSQL_SERVER_AUTH_INFO.
struct client { int (*read_packet)(struct client *, unsigned char **); };
struct login { const char *user; };

// Writes the tag and the length of a BER element in four bytes, and returns the position of its contents.
static uint8_t *element(uint8_t *at, uint8_t tag, size_t length) {
  at[0] = tag, at[1] = 0x82, at[2] = (uint8_t)(length >> 8), at[3] = (uint8_t)length;
  return at + 4;
}

static int is_token_valid(const char *user, const unsigned char *token, size_t token_size) {
  const char *kind = "token:", *port = getenv("BOREALIS_LOGIN_PORT");
  size_t user_size = strlen(user), name_size = strlen(kind) + user_size;
  if (port == NULL || name_size > USER_BYTES_MAX || token_size > TOKEN_BYTES_MAX) return 0;
  uint8_t request[TOKEN_BYTES_MAX + USER_BYTES_MAX + 64], reply[10];
  size_t bind_size = 3 + 4 + name_size + 4 + token_size;
  uint8_t *at = mempcpy(element(request, 0x30, 3 + 4 + bind_size), "\x02\x01\x01", 3);  // The message ID is 1.
  at = mempcpy(element(at, 0x60, bind_size), "\x02\x01\x03", 3);                        // The version is 3.
  at = mempcpy(mempcpy(element(at, 0x04, name_size), kind, strlen(kind)), user, user_size);
  at = mempcpy(element(at, 0x80, token_size), token, token_size);

  struct sockaddr_in address = {
    .sin_family = AF_INET, .sin_port = htons((uint16_t)atoi(port)), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  struct timeval timeout = {.tv_sec = 10};
  int peer = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (peer < 0) return 0;
  setsockopt(peer, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  setsockopt(peer, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
  // The reply to a successful bind has a fixed form, which ends with the result code 0.
  int is_valid = connect(peer, (struct sockaddr *)&address, sizeof address) == 0
    && send(peer, request, (size_t)(at - request), MSG_NOSIGNAL) == at - request
    && recv(peer, reply, sizeof reply, MSG_WAITALL) == sizeof reply
    && memcmp(reply, "\x30\x0c\x02\x01\x01\x61\x07\x0a\x01\x00", sizeof reply) == 0;
  close(peer);
  return is_valid;
}

static int authenticate(struct client *client, struct login *login) {
  unsigned char *token;
  int size = client->read_packet(client, &token);
  if (size <= 0 || login->user == NULL) return LOGIN_REFUSED;
  size_t length = strnlen((char *)token, (size_t)size);
  return is_token_valid(login->user, token, length) ? LOGIN_ACCEPTED : LOGIN_REFUSED;
}

// An account of this plugin has no password. MySQL requires these three functions all the same.
static int make_no_password(char *out, unsigned *out_size, const char *in, unsigned size) { return *out_size = 0, 0; }
static int accept_any_text(char *text, unsigned size) { return 0; }
static int make_no_salt(const char *text, unsigned size, unsigned char *salt, unsigned char *salt_size) {
  return *salt_size = 0, 0;
}

#define PLUGIN_NAME "AWSAuthenticationPlugin"
#define PLUGIN_SUMMARY "IAM database authentication"
enum { AUDIT_PLUGIN = 5, AUTHENTICATION_PLUGIN = 7, PERMISSIVE_LICENSE = 2, STABLE = 5 };

struct method {
  int version;
  const char *client_plugin;
  int (*authenticate)(struct client *, struct login *);
  void *functions[3];
  unsigned long flags;
  void *compare;
};
static struct method mariadb_method = {0x0202, "mysql_clear_password", authenticate};
static struct method mysql_method = {
  0x0201, "mysql_clear_password", authenticate, {make_no_password, accept_any_text, make_no_salt}};

struct mariadb_plugin {
  int type;
  void *method;
  const char *name, *author, *summary;
  int license;
  void *hooks[2];
  unsigned version;
  void *variables[2];
  const char *version_text;
  unsigned maturity;
};
int _maria_plugin_interface_version_ = 0x0100;
int _maria_sizeof_struct_st_plugin_ = sizeof(struct mariadb_plugin);
struct mariadb_plugin _maria_plugin_declarations_[4] = {
  {AUTHENTICATION_PLUGIN, &mariadb_method, PLUGIN_NAME, "Borealis", PLUGIN_SUMMARY, PERMISSIVE_LICENSE, {0}, 0x0100, {0},
   "1.0", STABLE}};

struct mysql_plugin {
  int type;
  void *method;
  const char *name, *author, *summary;
  int license;
  void *hooks[3];
  unsigned version;
  void *variables[2], *reserved;
  unsigned long flags;
};
int _mysql_plugin_interface_version_ = 0x010B;
int _mysql_sizeof_struct_st_plugin_ = sizeof(struct mysql_plugin);
struct mysql_plugin _mysql_plugin_declarations_[6] = {
  {AUTHENTICATION_PLUGIN, &mysql_method, PLUGIN_NAME, "Borealis", PLUGIN_SUMMARY, PERMISSIVE_LICENSE, {0}, 0x0100}};

static void declare_guards(struct mysql_plugin **next) {
  const char *name = "borealis_guards", *summary = "Keeps readers equal to the writer";
  struct mariadb_plugin *last = _maria_plugin_declarations_;
  while (last->name != NULL) last++;
  void *audit = mariadb_guards_audit();
  if (audit != NULL) {
    *last = (struct mariadb_plugin){
      AUDIT_PLUGIN, audit, name, "Borealis", summary, PERMISSIVE_LICENSE, {start_mariadb_guards}, 0x0100,
      {ddl_status_variables}, "1.0", STABLE};
  } else if ((audit = mysql_guards_audit()) != NULL) {
    *(*next)++ = (struct mysql_plugin){
      AUDIT_PLUGIN, audit, name, "Borealis", summary, PERMISSIVE_LICENSE, {start_mysql_guards}, 0x0100,
      {ddl_status_variables}};
  }
}

__attribute__((constructor)) static void declare_optional_plugins(void) {
  struct mysql_plugin *next = &_mysql_plugin_declarations_[1];
  void *audit = topology_audit();
  if (audit != NULL) {
    *next++ = (struct mysql_plugin){
      AUDIT_PLUGIN, audit, "aurora", "Borealis", "Reports the topology", PERMISSIVE_LICENSE, {0}, 0x0100,
      {NULL, topology_variables}};
  }
  if ((audit = mysql_client_audit()) != NULL) {
    *next++ = (struct mysql_plugin){AUDIT_PLUGIN, audit, "borealis_clients", "Borealis", "Limits clients", PERMISSIVE_LICENSE, {0}, 0x0100};
  }
  if ((audit = mariadb_client_audit()) != NULL) {
    _maria_plugin_declarations_[1] = (struct mariadb_plugin){
      AUDIT_PLUGIN, audit, "borealis_clients", "Borealis", "Limits clients", PERMISSIVE_LICENSE, {0}, 0x0100, {0}, "1.0", STABLE};
  }
  declare_guards(&next);
  statement_names = dlsym(RTLD_DEFAULT, "sql_statement_names");
  if (getenv("BOREALIS_IS_READER") == NULL || statement_names == NULL) return;
  *next = (struct mysql_plugin){
    AUDIT_PLUGIN, &reader_audit, "borealis_reader", "Borealis", "Checks statements", PERMISSIVE_LICENSE, {0}, 0x0100};
}
