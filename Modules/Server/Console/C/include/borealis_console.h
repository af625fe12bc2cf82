#ifndef BOREALIS_CONSOLE_H
#define BOREALIS_CONSOLE_H

/// A file of the web console that is embedded in the program.
typedef struct {
  /// The path below the console's root. It is empty for the start page.
  const char *name;
  const unsigned char *bytes;
  long count;
} borealis_console_file;

extern const borealis_console_file *const borealis_console_files;
extern const long borealis_console_file_count;

#endif
