// The system's librados. Only a build with the trait RADOS imports this, and so needs its header.
#ifndef BOREALIS_RADOS_H
#define BOREALIS_RADOS_H

#include <errno.h>
#include <rados/librados.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

// Exits without running exit handlers. Only standard output is flushed, because flushing all streams would block on the
// lock of standard input while another thread reads from it.
static inline void borealis_rados_exit(int status) {
  fflush(stdout);
  _exit(status);
}

// Sends one command to the monitors. The caller frees `answer` and `remark` with rados_buffer_free.
static inline int borealis_rados_command(rados_t cluster, const char *command, char **answer, size_t *answer_length,
                                         char **remark, size_t *remark_length) {
  return rados_mon_command(cluster, &command, 1, "", 0, answer, answer_length, remark, remark_length);
}

// The holder of an exclusive lock, as three null-terminated strings.
struct borealis_rados_locker {
  char client[256], cookie[256], address[256];
};

// Returns 1 and fills `locker` if the lock is held, 0 if it is free, and a negative error number otherwise.
static inline int borealis_rados_find_locker(rados_ioctx_t io, const char *object, const char *lock,
                                             struct borealis_rados_locker *locker) {
  char tag[256];
  int exclusive;
  size_t lengths[4] = {sizeof tag, sizeof locker->client, sizeof locker->cookie, sizeof locker->address};
  return (int)rados_list_lockers(io, object, lock, &exclusive, tag, &lengths[0], locker->client, &lengths[1],
                                 locker->cookie, &lengths[2], locker->address, &lengths[3]);
}

// Notifies the clients that watch an object, to find out whether one is alive. Returns 1 and stores the start of the
// first reply in `response`, null-terminated. Returns 0 if no client replies in time, or a negative error number.
static inline int borealis_rados_call_watchers(rados_ioctx_t io, const char *object, uint64_t milliseconds, char *response,
                                               size_t capacity) {
  char *reply = NULL;
  size_t length = 0, answer_count = 0, timeout_count = 0;
  struct notify_ack_t *answers = NULL;
  struct notify_timeout_t *timeouts = NULL;
  int result = rados_notify2(io, object, "", 0, milliseconds, &reply, &length);
  // A timeout of one watcher is not an error, because another one may have replied.
  if (result == -ETIMEDOUT) result = 0;
  if (result == 0 && length > 0) {
    result = rados_decode_notify_response(reply, length, &answers, &answer_count, &timeouts, &timeout_count);
    if (result == 0 && answer_count > 0) {
      size_t count = answers[0].payload_len < capacity ? answers[0].payload_len : capacity - 1;
      if (count > 0) memcpy(response, answers[0].payload, count);
      response[count] = 0;
      result = 1;
    }
    rados_free_notify_response(answers, answer_count, timeouts);
  }
  rados_buffer_free(reply);
  return result;
}

#endif
