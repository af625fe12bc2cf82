// Decides which settings the members of rds_superuser may store for a role or a database, beyond those they can SET.
#include "postgresql.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <sys/mman.h>

// None of these names a file or code, or changes the form of the log lines that the cluster parses.
static const char *const allowed[] = {
  "auto_explain.*", "deadlock_timeout", "hnsw.*", "ivfflat.*", "log_duration", "log_lock_waits", "log_min_duration_*",
  "log_min_error_statement", "log_parameter_max_length", "log_statement", "log_*_sample_rate", "log_temp_files",
  "pg_stat_statements.track*", "pg_trgm.*", "pgaudit.log", "temp_file_limit", "track_functions", "track_io_timing", NULL,
};
static const char *const reserved[] = {"borealis*", "rds.*", "pgaudit.*", "plperl*", "pltcl*", "postgis.*", NULL};

SERVER char pkglib_path[];

static bool matches(const char *name, const char *const *patterns) {
  while (*patterns && fnmatch(*patterns, name, FNM_CASEFOLD) != 0) patterns++;
  return *patterns != NULL;
}

// Returns whether a file has the C string `name`, which contains a dot, in any case. An unreadable file counts as a match.
static bool contains(const char *path, const char *name) {
  int file = open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return true;
  size_t size = lseek(file, 0, SEEK_END), needed = strlen(name) + 1, dot = strcspn(name, ".");
  char *bytes = mmap(NULL, size, PROT_READ, MAP_PRIVATE, file, 0);
  close(file);
  if (bytes == MAP_FAILED) return true;
  bool is_found = false;
  for (size_t at = 0; at + needed <= size && !is_found; at++) {
    is_found = bytes[at + dot] == '.' && strncasecmp(bytes + at, name, needed) == 0;
  }
  munmap(bytes, size);
  return is_found;
}

// A stored setting is applied with a superuser's rights, and the server cannot tell an application's own setting from
// that of a module which is not loaded yet. A module contains the names of its settings, so the files are searched.
static bool belongs_to_module(const char *name) {
  glob_t modules = {0};
  bool is_found = glob(psprintf("%s/*.so", pkglib_path), GLOB_NOSORT, NULL, &modules) != 0;
  for (size_t i = 0; !is_found && i < modules.gl_pathc; i++) {
    const char *path = modules.gl_pathv[i];
    // Some installations keep ordinary shared libraries in the same directory.
    is_found = strncmp(basename(path), "lib", 3) != 0 && contains(path, name);
  }
  globfree(&modules);
  return is_found;
}

bool may_set_for_others(const char *name) {
  return matches(name, allowed) || (strchr(name, '.') && !matches(name, reserved) && !belongs_to_module(name));
}
