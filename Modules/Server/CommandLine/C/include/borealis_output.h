#ifndef BOREALIS_OUTPUT_H
#define BOREALIS_OUTPUT_H

/// Whether something that was printed could not be written: a disk is full, or nobody reads any more. Flushes first.
int borealis_output_failed(void);

#endif
