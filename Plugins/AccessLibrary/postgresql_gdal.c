// Keeps postgis_raster from reading the server's files and from opening connections for a user.
//
// GDAL's drivers and out-of-database rasters are disabled unless a superuser enables them. A spatial reference system is
// text that any user can supply, however, and GDAL treats text that it does not recognize as a file name or a URL.
#include "postgresql.h"

#include <dlfcn.h>

enum { UNSUPPORTED_REFERENCE_SYSTEM = 7 };

// Returns whether a text is a PROJ string, well-known text, or a code such as EPSG:4326.
static bool is_definition(const char *text) {
  static const char word[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_";
  text += strspn(text, " \t\r\n");
  if (*text == '+' || *text == 0) return true;
  const char *rest = text + strspn(text, word);
  if (rest == text) return false;
  return *rest == ':' ? rest[1 + strspn(rest + 1, word)] == 0 : rest[strspn(rest, " ")] == '[';
}

// This replaces GDAL's function. It returns an error instead of raising one, because its caller may be C++ code.
int OSRSetFromUserInput(void *system, const char *text) {
  int (*original)(void *, const char *) = dlsym(RTLD_NEXT, "OSRSetFromUserInput");
  if (text && getenv("BOREALIS_POSTGRESQL_VERSION") && !is_definition(text)) {
    raise_message(
      LEVEL_NOTICE, "a spatial reference system cannot be read from a file or a URL",
      "Use well-known text, a PROJ string, or a code such as EPSG:4326.");
    return UNSUPPORTED_REFERENCE_SYSTEM;
  }
  return original ? original(system, text) : UNSUPPORTED_REFERENCE_SYSTEM;
}
