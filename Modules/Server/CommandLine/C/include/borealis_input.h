#ifndef BOREALIS_INPUT_H
#define BOREALIS_INPUT_H

/// Reads the next bytes of a file or a pipe without consuming them, and blocks until there are any.
///
/// Returns their number, 0 at the end of the input, or -1 after an error or for another kind of descriptor.
long borealis_peek(int descriptor, void *bytes, unsigned long count);

#endif
