// Notices the literals 'now', 'today', 'tomorrow' and 'yesterday'. The server converts a literal when it analyzes a
// statement, so a cached plan would give later clients the time at which an earlier client has used it.
#include "session.h"

// Each of the four words has one of these letters, which a date or time in ISO format lacks.
static bool is_relative(const char *text) {
  return strpbrk(text, "wWyY")
    && (strcasestr(text, "now") || strcasestr(text, "today") || strcasestr(text, "tomorrow")
      || strcasestr(text, "yesterday"));
}

#define WRAP(input) \
  SERVER sql_function input; \
  static uintptr_t noting_##input(struct call *call) { \
    if (is_relative((const char *)call->arguments[0].value)) distrust_plans(); \
    return input(call); \
  }
WRAP(date_in)
WRAP(time_in)
WRAP(timetz_in)
WRAP(timestamp_in)
WRAP(timestamptz_in)

#define REPLACE(input) replace_builtin(#input, noting_##input)

// This changes only the calling process, so direct connections keep the original functions.
bool begin_times(void) {
  return REPLACE(date_in) && REPLACE(time_in) && REPLACE(timetz_in) && REPLACE(timestamp_in) && REPLACE(timestamptz_in);
}
