// Adds an offset to the wall clock of the programs that preload this library. The monotonic clock is unchanged.
//
// The file that TEST_CLOCK_FILE names has the offset in seconds, as a native 64-bit integer. It is mapped, so a change
// takes effect in all processes at the same moment.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define ORIGINAL(name)              \
  static __typeof__(name) *original; \
  if (!original) original = dlsym(RTLD_NEXT, #name)

static const volatile int64_t *mapped;

__attribute__((constructor)) static void map_offset(void) {
  const char *path = getenv("TEST_CLOCK_FILE");
  int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
  if (file < 0) return;
  void *address = mmap(NULL, sizeof *mapped, PROT_READ, MAP_SHARED, file, 0);
  if (address != MAP_FAILED) mapped = address;
  close(file);
}

static int64_t offset(void) { return mapped ? *mapped : 0; }

int clock_gettime(clockid_t clock, struct timespec *now) {
  ORIGINAL(clock_gettime);
  int result = original(clock, now);
  if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) now->tv_sec += offset();
  return result;
}

int gettimeofday(struct timeval *now, void *zone) {
  struct timespec exact;
  clock_gettime(CLOCK_REALTIME, &exact);
  *now = (struct timeval){exact.tv_sec, exact.tv_nsec / 1000};
  return 0;
}

time_t time(time_t *result) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (result) *result = now.tv_sec;
  return now.tv_sec;
}

// The kernel compares deadlines with the real clock. A deadline before the year 2001 belongs to the monotonic clock.
static struct timespec real(struct timespec deadline) {
  if (deadline.tv_sec > 1000000000 && deadline.tv_sec < INT64_MAX / 2) deadline.tv_sec -= offset();
  return deadline;
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
  ORIGINAL(pthread_cond_timedwait);
  struct timespec end = real(*deadline);
  return original(condition, mutex, &end);
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
  ORIGINAL(sem_timedwait);
  struct timespec end = real(*deadline);
  return original(semaphore, &end);
}
