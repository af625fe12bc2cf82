#include "borealis_output.h"
#include <stdio.h>

int borealis_output_failed(void) { return fflush(stdout) != 0 || ferror(stdout) != 0; }
