// Makes the packaged programs print a stack trace when they crash. link.sh adds this file to them.
#include <stdlib.h>
#include <unistd.h>

#define BACKTRACER "/usr/libexec/borealis/swift-backtrace"

// The priority makes this run before the statically linked Swift runtime reads the variable. The registers are omitted,
// because the trace would also show the memory to which they point, which can hold keys or rows.
__attribute__((constructor(101))) static void enable_stack_traces(void) {
  if (access(BACKTRACER, X_OK) != 0) return;
  setenv("SWIFT_BACKTRACE",
         "enable=yes,interactive=no,threads=crashed,registers=none,images=none,symbolicate=fast,warnings=suppressed,"
         "output-to=stderr,swift-backtrace=" BACKTRACER,
         0);
}
