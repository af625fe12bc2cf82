#ifndef BOREALIS_PROCESS_H
#define BOREALIS_PROCESS_H
#include <stdint.h>
#include <sys/types.h>

/// How a child process is started.
typedef struct borealis_child {
  /// The absolute path of the program.
  const char *path;
  /// The arguments, which begin with the program's name and end with a null pointer.
  char *const *arguments;
  /// The complete environment as `NAME=value` entries, which end with a null pointer.
  char *const *environment;
  /// Its working directory.
  const char *directory;
  /// The descriptors that become the child's standard input, output and error.
  int input, output, error;
  /// The descriptors that the child gets as 3, 4 and so on, at most 8. All others are closed in the child.
  const int *inherited;
  int inherited_count;
  /// If `changes_user` is not 0, the child runs as this user and group, without supplementary groups.
  int changes_user;
  uid_t user;
  gid_t group;
  /// The signal that the child receives when the thread that started it exits, or 0 for none (Linux only). That
  /// includes the death of this process.
  int dies_with_thread;
  /// If this is not 0, the child stays in the session of this process, and so keeps its terminal.
  int keeps_session;
  /// The `cgroup.procs` files of the control groups that the child joins before it runs; ended by a null pointer.
  char *const *groups;
} borealis_child;

/// Starts a program. Returns 0 and stores its ID in `pid`, or returns an errno value and leaves no child.
int borealis_spawn(const borealis_child *child, pid_t *pid);

/// Blocks until a child has exited, without reaping it, so that its PID is not reused. Returns 0 or an errno value.
int borealis_await_end(pid_t pid);

/// Reaps a child. Returns its exit code, 256 plus the signal that killed it, or -1 if there is no such child.
int borealis_reap(pid_t pid);

/// Removes a System V shared memory segment that a killed process left behind, if `creator` created it. Processes that
/// are still attached can use it until they detach. Returns 0 or an errno value.
int borealis_remove_shared_memory(int segment, pid_t creator);

/// Creates a pipe whose ends are closed on exec. Returns 0 or an errno value.
int borealis_pipe(int ends[2]);

#endif
