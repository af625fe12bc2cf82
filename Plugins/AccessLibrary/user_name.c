// Gives the private user ID of a cluster's servers a name, without which PostgreSQL's single-user mode does not start.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pwd.h>
#include <stdlib.h>

struct passwd *getpwuid(uid_t user) {
  static struct passwd own = {.pw_name = "borealis", .pw_passwd = "x", .pw_dir = "/", .pw_shell = "/bin/false"};
  struct passwd *found = ((struct passwd * (*)(uid_t)) dlsym(RTLD_NEXT, "getpwuid"))(user);
  if (found != NULL || getenv("BOREALIS_NAMES_USER") == NULL) return found;
  own.pw_uid = own.pw_gid = user;
  return &own;
}
