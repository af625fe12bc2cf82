// Reads and restores what a session knows about sequences: the results of currval and lastval, and its cached values.
#include "session.h"

#include <dlfcn.h>

SERVER sql_function currval_oid;
SERVER void ResetSequenceCaches(void), FlushErrorState(void);
SERVER void BeginInternalSubTransaction(const char *), RollbackAndReleaseCurrentSubTransaction(void);

static const char table_name[] = "Sequence values";
// The addresses of the server's two private variables: its table of sequences, and the entry that lastval uses.
static struct table **table;
static struct sequence **last_used;

// An entry of the list that moves with a client.
struct moved { uint32_t oid, file; int64_t is_last_used, last, cached, increment; };

// Fails because no sequence has the OID 0, but only after the server has created its table.
static void create_table(void *unused) { currval_oid(&(struct call){.count = 1}); }

// Finds the two variables by the fact that ResetSequenceCaches clears them and nothing else.
bool begin_sequences(void) {
  StartTransactionCommand();
  BeginInternalSubTransaction(NULL);
  if (!attempt(create_table, NULL)) {
    CurrentMemoryContext = TopMemoryContext;
    FlushErrorState();
  }
  RollbackAndReleaseCurrentSubTransaction();
  CommitTransactionCommand();
  void *created = find_table(table_name, sizeof(uint32_t));
  void **start = (void **)((uintptr_t)dlsym(RTLD_DEFAULT, "__bss_start") & -sizeof(void *));
  void **end = dlsym(RTLD_DEFAULT, "_end"), **candidates[8], **found = NULL;
  if (created == NULL || start == NULL) return false;
  int count = 0;
  for (void **at = start + 1; at + 2 <= end && count < 8; at++) {
    if (*at == created) candidates[count++] = at;
  }
  ResetSequenceCaches();
  while (count-- > 0) {
    if (*candidates[count] == NULL) found = candidates[count];
  }
  if (found == NULL) return false;
  table = (struct table **)found;
  // The other variable is one of the two neighbors. No signal handler may see the value with which they are tested.
  sigset_t all, former;
  sigfillset(&all);
  sigprocmask(SIG_SETMASK, &all, &former);
  for (void **at = found - 1; at <= found + 1; at += 2) {
    if (*at != NULL) continue;
    *at = at;
    ResetSequenceCaches();
    if (*at == NULL) last_used = (struct sequence **)at;
    *at = NULL;
  }
  sigprocmask(SIG_SETMASK, &former, NULL);
  return last_used != NULL;
}

const struct bytes *collect_sequences(void) {
  static struct bytes list;
  list.length = 0;
  FOR_EACH_ENTRY(struct sequence, one, *table) {
    if (!one->has_value) continue;
    struct moved moved = {one->oid, one->file, one == *last_used, one->last, one->cached, 0};
    // The increment is initialized only if there are cached values.
    if (one->cached != one->last) moved.increment = one->increment;
    append(&list, &moved, sizeof moved);
  }
  return &list;
}

void drop_cached_values(void) {
  FOR_EACH_ENTRY(struct sequence, one, *table) one->cached = one->last;
}

void restore_sequences(struct bytes list, bool keeps_cached_values) {
  ResetSequenceCaches();
  if (list.length == 0) return;
  struct table_options options = {.key_size = sizeof(uint32_t), .entry_size = sizeof(struct sequence)};
  *table = hash_create(table_name, 16, &options, TABLE_WITH_BINARY_KEYS);
  struct moved moved;
  for (size_t at = 0; at + sizeof moved <= (size_t)list.length; at += sizeof moved) {
    memcpy(&moved, list.data + at, sizeof moved);
    struct sequence *one = hash_search(*table, &moved.oid, TABLE_ENTER, NULL);
    *one = (struct sequence){moved.oid, moved.file, 0, true, moved.last, moved.cached, moved.increment};
    if (moved.is_last_used) *last_used = one;
  }
  if (!keeps_cached_values) drop_cached_values();
}
