// Checks that the rewriting of MySQL's statements reads a letter outside ASCII as a part of a word. It is compiled
// once for each signedness of `char`, which is unsigned on aarch64.
#include "../../../Plugins/AccessLibrary/topology.c"

static int failures;

static void check(const char *query, const char *expected) {
  char *text;
  size_t length;
  FILE *output = open_memstream(&text, &length);
  write_rewritten(output, query, query + strlen(query), 0);
  fclose(output);
  if (strcmp(text, expected) != 0) failures++, printf("`%s` became `%s` instead of `%s`\n", query, text, expected);
}

int main(void) {
  check("SELECT é, aurora_version()", "SELECT é, @@aurora_version");
  check("SELECT éaurora_version()", "SELECT éaurora_version()");
  check("TABLE information_schema.replica_host_statusé", "TABLE information_schema.replica_host_statusé");
  return failures;
}
