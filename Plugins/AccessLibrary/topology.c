// Provides what Aurora's drivers query on a MySQL server of a managed cluster: the variables aurora_server_id and
// aurora_version, the function aurora_version(), and the table information_schema.replica_host_status.
//
// A plugin cannot add a table or a function without the server's C++ headers, so an audit plugin rewrites each SELECT
// that names them. The instances come from the file that BOREALIS_TOPOLOGY names. Each of its lines has an instance's
// name in the cluster's directory, its identifier, 1 for the writer or 0, its lag in milliseconds, and its CPU usage.
#define _GNU_SOURCE
#include <ctype.h>
#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "topology.h"

// The numbers and the structures are those of plugin.h and plugin_audit.h.
enum { PARSE_EVENTS = 2, EVENT_CLASSES = 13, BEFORE_PARSING = 1, IS_REWRITTEN = 1, READ_ONLY_TEXT = 0x0A05 };
struct text { const char *bytes; size_t length; };
struct parse_event { int kind, *flags; struct text query, *rewritten; };
struct variable { int flags; const char *name, *comment; void *hooks[2]; const char **value, *initial; };

static const char *server_id = "", *version = "";
static struct variable id_variable = {READ_ONLY_TEXT, "server_id", "The identifier of the instance", {0}, &server_id};
static struct variable version_variable = {READ_ONLY_TEXT, "version", "The version of Aurora", {0}, &version};
void *topology_variables[] = {&id_variable, &version_variable, NULL};

// A former identifier is never freed, because another thread may be reading it.
static void set_server_id(const char *identifier) {
  static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
  pthread_mutex_lock(&lock);
  const char *copy = strcmp(server_id, identifier) == 0 ? NULL : strdup(identifier);
  if (copy != NULL) __atomic_store_n(&server_id, copy, __ATOMIC_RELEASE);
  pthread_mutex_unlock(&lock);
}

// Updates aurora_server_id from the topology file, and writes one SELECT for each instance unless `output` is null.
static void read_topology(FILE *output) {
  FILE *file = fopen(getenv("BOREALIS_TOPOLOGY"), "re");
  if (file == NULL) return;
  const char *own = getenv("BOREALIS_INSTANCE");
  char name[128], identifier[128], lag[16], cpu[16];
  int is_writer;
  while (fscanf(file, " %127s %127[a-z0-9-] %d %15[0-9] %15[0-9]", name, identifier, &is_writer, lag, cpu) == 5) {
    if (own != NULL && strcmp(name, own) == 0) set_server_id(identifier);
    if (output == NULL) continue;
    fprintf(
      output, " UNION ALL SELECT '%s', '%s', %se0, %se0, NOW(6), 1", identifier,
      is_writer ? "MASTER_SESSION_ID" : identifier, lag, cpu);
  }
  fclose(file);
}

static int is_word(char byte) { return isalnum((unsigned char)byte) || byte == '_' || byte == '$' || (unsigned char)byte >= 0x80; }

// Returns the end of the string, the comment, the word or the single byte at the start of a text.
static const char *skip(const char *at, const char *end) {
  if (*at == '\'' || *at == '"' || *at == '`') {
    char quote = *at++;
    while (at < end && *at != quote) at += *at == '\\' && quote != '`' ? 2 : 1;
    return at < end ? at + 1 : end;
  }
  size_t left = (size_t)(end - at);
  const char *closing = left > 1 && at[0] == '/' && at[1] == '*' ? "*/" : NULL;
  if (*at == '#' || (left > 2 && strncmp(at, "-- ", 3) == 0)) closing = "\n";
  if (closing != NULL) {
    const char *found = memmem(at + 1, left - 1, closing, strlen(closing));
    return found ? found + strlen(closing) : end;
  }
  if (is_word(*at++)) while (at < end && is_word(*at)) at++;
  return at;
}

// Returns the end of a phrase at the start of a text, or null.
static const char *match(const char *at, const char *end, const char *phrase) {
  size_t length = strlen(phrase);
  if ((size_t)(end - at) < length || (*at | 32) != *phrase || strncasecmp(at, phrase, length) != 0) return NULL;
  return at + length < end && is_word(at[length - 1]) && is_word(at[length]) ? NULL : at + length;
}

static const char *match_table(const char *at, const char *end) {
  return match(at, end, "information_schema.replica_host_status");
}

static void write_rewritten(FILE *output, const char *at, const char *end, int has_table) {
  if (has_table) {
    fputs(
      "WITH replica_host_status (SERVER_ID, SESSION_ID, REPLICA_LAG_IN_MILLISECONDS, CPU, LAST_UPDATE_TIMESTAMP, "
      "IS_CURRENT) AS (SELECT '', '', 0e0, 0e0, NOW(6), 1 FROM DUAL WHERE FALSE", output);
    read_topology(output);
    fputs(") ", output);
  }
  for (const char *next, *start = at; at < end; at = next) {
    if ((next = match_table(at, end)) != NULL) {
      fputs("replica_host_status", output);
    } else if ((at == start || at[-1] != '.') && (next = match(at, end, "aurora_version()")) != NULL) {
      fputs("@@aurora_version", output);
    } else {
      next = skip(at, end);
      fwrite(at, 1, (size_t)(next - at), output);
    }
  }
}

static int rewrite(void *session, int class, const struct parse_event *event) {
  if (class != PARSE_EVENTS || event->kind != BEFORE_PARSING || (*event->flags & IS_REWRITTEN)) return 0;
  const char *at = event->query.bytes, *end = at + event->query.length;
  while (at < end && !is_word(*at) && *at != '(') at = skip(at, end);
  int is_select = match(at, end, "select") != NULL, has_table = 0, has_call = 0, has_id = 0;
  if (!is_select && match(at, end, "show") == NULL) return 0;
  for (; at < end; at = skip(at, end)) {
    has_table |= match_table(at, end) != NULL;
    has_call |= match(at, end, "aurora_version()") != NULL;
    has_id |= match(at, end, "aurora_server_id") != NULL || match(at, end, "variables") != NULL;
  }
  if (has_id) read_topology(NULL);
  if (!is_select || (!has_table && !has_call)) return 0;

  char *text = NULL;
  size_t length = 0;
  FILE *output = open_memstream(&text, &length);
  if (output == NULL) return 0;
  write_rewritten(output, event->query.bytes, end, has_table);
  void *(*allocate)(unsigned, size_t, int) = dlsym(RTLD_DEFAULT, "_Z9my_mallocjmi");
  char *copy = fclose(output) == 0 && allocate != NULL ? allocate(0, length + 1, 0) : NULL;
  if (copy != NULL) {
    *event->rewritten = (struct text){memcpy(copy, text, length + 1), length};
    *event->flags |= IS_REWRITTEN;
  }
  free(text);
  return 0;
}

static struct {
  int version;
  void *release;
  int (*notify)(void *, int, const struct parse_event *);
  unsigned long masks[EVENT_CLASSES];
} audit = {0x0401, NULL, rewrite, {[PARSE_EVENTS] = BEFORE_PARSING}};

void *topology_audit(void) {
  const char *given = getenv("BOREALIS_AURORA_VERSION");
  if (given == NULL || getenv("BOREALIS_TOPOLOGY") == NULL) return NULL;
  version = version_variable.initial = given;
  id_variable.initial = server_id;
  return &audit;
}
