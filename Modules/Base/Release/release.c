#include "borealis_release.h"

#include "borealis_commit.h"

// SwiftPM recompiles a Swift module when a C target that it depends on directly changes. The text is therefore in a
// second target, so that a new commit costs one C file and a link.
const char *borealis_release(void) { return borealis_release_text; }
