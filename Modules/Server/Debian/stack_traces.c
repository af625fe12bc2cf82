// Makes the packaged program print a stack trace when it crashes. link.sh adds this file to it.
#include <stdlib.h>
#include <unistd.h>

#define BACKTRACER "/usr/libexec/borealis/swift-backtrace"

void _swift_stdlib_overrideUnsafeArgvArgc(char **arguments, int count);

// The priority makes this run before the statically linked Swift runtime reads the variable. The registers are omitted,
// because the trace would also show the memory to which they point, which can hold keys or rows.
__attribute__((constructor(101))) static void enable_stack_traces(int count, char **arguments) {
  if (access(BACKTRACER, X_OK) != 0) return;
  // The runtime would look for the arguments in front of the environment, which setenv moves.
  _swift_stdlib_overrideUnsafeArgvArgc(arguments, count);
  setenv("SWIFT_BACKTRACE",
         "enable=yes,interactive=no,threads=crashed,registers=none,images=none,symbolicate=fast,warnings=suppressed,"
         "output-to=stderr,swift-backtrace=" BACKTRACER,
         0);
}
