#ifndef BOREALIS_INPUT_H
#define BOREALIS_INPUT_H

/// The next bytes of a file or a pipe, which stay there for whoever reads them; waits for the first. -1 where that is not
/// possible.
long borealis_peek(int descriptor, void *bytes, unsigned long count);

#endif
