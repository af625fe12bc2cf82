// Buffers, errors, and access to the private tables of a PostgreSQL server, for the session reports.
#include "session.h"

#include <dlfcn.h>
#include <sys/mman.h>
#include <unistd.h>

SERVER bool errstart(int level, const char *domain);
SERVER int errcode(int), errmsg_internal(const char *, ...), fmgr_nbuiltins;
SERVER void errfinish(const char *file, int line, const char *function), *error_context_stack;
SERVER sigjmp_buf *PG_exception_stack;
SERVER struct builtin fmgr_builtins[];

void append(struct bytes *bytes, const void *data, size_t length) {
  if (bytes->data == NULL) {
    struct memory *memory = CurrentMemoryContext;
    CurrentMemoryContext = TopMemoryContext;
    initStringInfo(bytes);
    CurrentMemoryContext = memory;
  }
  if (length > 0) appendBinaryStringInfo(bytes, data, (int)length);
}

void append_text(struct bytes *bytes, const char *text) { append(bytes, text, strlen(text) + 1); }

bool is_equal(const struct bytes *one, const struct bytes *other) {
  return one->length == other->length && (one->length == 0 || memcmp(one->data, other->data, one->length) == 0);
}

bool update(struct bytes *known, const struct bytes *current) {
  if (is_equal(known, current)) return false;
  known->length = 0;
  append(known, current->data, current->length);
  return true;
}

bool is_among(const char *word, const char *list) {
  for (const char *end; (end = strchr(list, ' ')); list = end + 1) {
    size_t is_prefix = end[-1] == '*', length = end - list - is_prefix;
    if (strncmp(word, list, length) == 0 && (is_prefix || word[length] == 0)) return true;
  }
  return false;
}

void raise_error(int level, const char *state, const char *message) {
  int code = 0;
  for (int i = 0; i < 5; i++) code |= (state[i] - '0') << 6 * i;
  errstart(level, NULL);
  errcode(code);
  errmsg_internal("%s", message);
  errfinish(__FILE__, __LINE__, __func__);
}

bool attempt(void (*body)(void *), void *argument) {
  sigjmp_buf handler, *outer = PG_exception_stack;
  void *context = error_context_stack;
  volatile bool is_done = false;
  if (sigsetjmp(handler, 0) == 0) {
    PG_exception_stack = &handler;
    body(argument);
    is_done = true;
  }
  PG_exception_stack = outer;
  error_context_stack = context;
  return is_done;
}

// Each table has a memory context, whose identifier is the table's name. That name is stored directly after the table.
struct table *find_table(const char *name, size_t key_size) {
  for (struct memory *memory = TopMemoryContext->child; memory; memory = memory->next) {
    // Since version 16, the table of the settings is one level deeper.
    struct memory *own = strcmp(memory->name, "GUCMemoryContext") == 0 && memory->child ? memory->child : memory;
    if (own->identifier == NULL || strcmp(own->identifier, name) != 0 || strcmp(own->name, "dynahash") != 0) continue;
    struct table *table = (struct table *)own->identifier - 1;
    if (table->memory == own && table->name == own->identifier && table->key_size == key_size) return table;
    pin_permanently("an unknown build of the server");
  }
  return NULL;
}

struct builtin *find_builtin(const char *name) {
  for (int i = 0; i < fmgr_nbuiltins; i++) {
    if (strcmp(fmgr_builtins[i].name, name) == 0) return &fmgr_builtins[i];
  }
  return NULL;
}

static uint32_t replaced[16], replaced_count;

bool is_replaced(uint32_t function) {
  for (uint32_t i = 0; i < replaced_count; i++) {
    if (replaced[i] == function) return true;
  }
  return false;
}

// Returns the protection of a private mapping, or PROT_NONE.
static int protection_of(uintptr_t address) {
  FILE *file = fopen("/proc/self/maps", "re");
  unsigned long start, end;
  char access[5];
  bool is_found = false;
  while (file && !is_found && fscanf(file, "%lx-%lx %4s%*[^\n]", &start, &end, access) == 3) {
    is_found = start <= address && address < end;
  }
  if (file) fclose(file);
  if (!is_found || access[0] != 'r' || access[3] != 'p') return PROT_NONE;
  return PROT_READ | (access[1] == 'w' ? PROT_WRITE : 0) | (access[2] == 'x' ? PROT_EXEC : 0);
}

// The server has no hook for a built-in function, so this changes its constant table of them. The table can share a
// page with variables if pages are large, and with code if the server is not position-independent.
bool replace_builtin(const char *name, sql_function *replacement) {
  struct builtin *builtin = find_builtin(name);
  if (builtin == NULL) return false;
  if (builtin->function == replacement) return true;
  // A replacement calls the original function, so it would disable the replacement of another module.
  if ((void *)builtin->function != dlsym(RTLD_DEFAULT, name)) return false;
  uintptr_t size = getpagesize(), page = (uintptr_t)&builtin->function & -size;
  int protection = protection_of(page);
  if (replaced_count == sizeof replaced / sizeof *replaced || protection == PROT_NONE) return false;
  if (mprotect((void *)page, size, protection | PROT_WRITE) != 0) return false;
  builtin->function = replacement;
  replaced[replaced_count++] = builtin->oid;
  return mprotect((void *)page, size, protection) == 0;
}
