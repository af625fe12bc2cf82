#ifndef BOREALIS_OUTPUT_H
#define BOREALIS_OUTPUT_H

/// Flushes standard output, and returns nonzero if any write to it has failed, as with a full disk or a closed pipe.
int borealis_output_failed(void);

#endif
