// Checks of the preloaded library's file functions on a mount with shared memory. The functions are part of this
// program, and do nothing unless it is started like a writer's server. Raw system calls stand for other processes.
#include "../../../Plugins/AccessLibrary/file_io.c"
#include "probe.h"
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/sendfile.h>
#include <sys/wait.h>

enum { BLOCKS = 64, WORDS = SIO_PAGE / 8 };
static int table;

static void put(off_t block, uint64_t value) {
  uint64_t page[WORDS];
  for (int i = 0; i < WORDS; i++) page[i] = value;
  CHECK(pwrite(table, page, SIO_PAGE, block * SIO_PAGE) == SIO_PAGE);
}
static uint64_t get(off_t block, bool uses_fuse) {
  uint64_t page[WORDS];
  off_t at = block * SIO_PAGE;
  CHECK((uses_fuse ? syscall(SYS_pread64, table, page, sizeof page, at) : pread(table, page, SIO_PAGE, at)) == SIO_PAGE);
  CHECK(memcmp(page, page + 1, SIO_PAGE - 8) == 0);
  return page[0];
}

// Compares random calls, with and without the library, with the same calls on a file in memory.
static void compare(void) {
  static uint8_t bytes[4 * SIO_PAGE], expected[4 * SIO_PAGE];
  int model = memfd_create("model", 0);
  CHECK(ftruncate(table, 0) == 0);
  probe_random random = {1};
  for (int i = 0; i < 1500; i++) {
    off_t at = (off_t)probe_below(&random, 12) * SIO_PAGE;
    size_t size = (1 + probe_below(&random, 3)) * SIO_PAGE;
    struct iovec parts[2] = {{bytes, SIO_PAGE}, {bytes + SIO_PAGE, size - SIO_PAGE}};
    uint64_t kind = probe_below(&random, 40), is_raw = probe_below(&random, 5) == 0;
    if (kind == 0) {
      CHECK(ftruncate(table, at) == 0 && ftruncate(model, at) == 0);
    } else if (kind == 1) {
      CHECK(posix_fallocate(table, at, (off_t)size) == 0 && posix_fallocate(model, at, (off_t)size) == 0);
    } else if (kind == 2) {
      CHECK(close(table) == 0 && (table = open("table", O_RDWR | (is_raw ? O_TRUNC : 0))) >= 0);
      if (is_raw) CHECK(ftruncate(model, 0) == 0);
    } else if (kind == 3) {
      CHECK(posix_fadvise(table, at, (off_t)size, POSIX_FADV_WILLNEED) == 0);
    } else if (kind < 6) {
      at = lseek(model, 0, SEEK_END);
      memset(bytes, 0, SIO_PAGE);
      CHECK(pwrite(table, bytes, SIO_PAGE, at) == SIO_PAGE && pwrite(model, bytes, SIO_PAGE, at) == SIO_PAGE);
    } else if (kind < 20) {
      probe_fill(&random, bytes, size);
      ssize_t count = is_raw ? syscall(SYS_pwrite64, table, bytes, size, at) : pwritev(table, parts, 2, at);
      CHECK(count == pwrite(model, bytes, size, at));
    } else {
      if (kind < 25) at += (off_t)probe_below(&random, SIO_PAGE);
      ssize_t count = is_raw ? syscall(SYS_pread64, table, bytes, size, at) : preadv(table, parts, 2, at);
      CHECK(count == pread(model, expected, size, at) && memcmp(bytes, expected, (size_t)count) == 0);
    }
    CHECK(lseek(table, 0, SEEK_END) == lseek(model, 0, SEEK_END));
  }
  CHECK(sio_tail(shared) > 0);
}

static int ending_signal;
static void end_in_copy(int number) { raise(ending_signal); }
// Kills or stops a process while it copies a page into its slot, by making half of that page unreadable.
static void interrupt_writes(void) {
  long half = sysconf(_SC_PAGESIZE);
  char *memory = mmap(NULL, 2 * (size_t)half, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  CHECK(mprotect(memory + half, (size_t)half, PROT_NONE) == 0);
  struct shared_file file;
  CHECK(identify(table, &file));
  for (int round = 0; round < 4; round++) {
    ending_signal = round % 2 ? SIGSTOP : SIGKILL;
    pid_t child = fork();
    CHECK(child >= 0);
    if (child == 0) {
      prctl(PR_SET_PDEATHSIG, SIGKILL);
      sigprocmask(SIG_SETMASK, &(sigset_t){0}, NULL);
      signal(SIGSEGV, end_in_copy);
      for (;;) sio_enqueue(shared, file.inode, 0, memory + half - SIO_PAGE / 2);
    }
    int status;
    CHECK(waitpid(child, &status, WUNTRACED) == child);
    CHECK((WIFSTOPPED(status) ? WSTOPSIG(status) : WTERMSIG(status)) == ending_signal);
    for (uint64_t i = 0; i < SIO_SLOTS + BLOCKS; i++) put((off_t)(1 + i % (BLOCKS - 1)), i);
    put(1, 77);
    CHECK(fdatasync(table) == 0 && get(0, false) == 1 && get(0, true) == 1 && get(1, true) == 77);
    if (WIFSTOPPED(status)) CHECK(kill(child, SIGKILL) == 0 && waitpid(child, NULL, 0) == child);
  }
}

// Kills processes that write at arbitrary moments. No block is ever torn, or older than a write that has returned.
static void kill_writers(void) {
  enum { WRITERS = 4 };
  uint64_t *returned = mmap(NULL, BLOCKS * 8, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  pid_t children[WRITERS];
  for (int first = 0; first < WRITERS; first++) {
    CHECK((children[first] = fork()) >= 0);
    if (children[first] > 0) continue;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (uint64_t value = 2; value < 60; value++)
      for (int block = first; block < BLOCKS; block += WRITERS) put(block, value), SIO_STORE(returned[block], value);
    _exit(0);
  }
  for (int next = 0, status; next <= WRITERS;) {
    for (int block = 0; block < BLOCKS; block++) {
      uint64_t least = SIO_LOAD(returned[block]);
      CHECK(get(block, block % 7 == 0) >= least);
    }
    if (next < WRITERS) {
      if (SIO_LOAD(returned[next]) < 10) continue;
      CHECK(kill(children[next], SIGKILL) == 0 && waitpid(children[next], &status, 0) > 0);
      CHECK(WIFSIGNALED(status) || status == 0);
    }
    next++;
  }
  CHECK(fdatasync(table) == 0);
}

// Runs while the volume accepts no writes, on a mount that has fewer threads than there are syncs.
static void use_stalled_ring(void) {
  enum { SYNCS = 8 };
  // Each sync has its own file, because the kernel sends only one at a time for each.
  int others[SYNCS], status;
  for (int i = 0; i < SYNCS; i++) CHECK((others[i] = creat((char[]){(char)('a' + i), 0}, 0600)) >= 0);
  struct shared_file file;
  CHECK(mkdir("tmp", 0700) == 0 && identify(table, &file));
  CHECK(puts("ready") >= 0 && fflush(stdout) == 0 && getchar() == '\n');
  static uint64_t page[WORDS];
  while (!sio_enqueue(shared, file.inode, 0, page)) {}
  put(2, 5), put(2, 6), put(4, 7);
  // Block 3 gets the mark that it would have if its hash were that of block 4.
  SIO_STORE(SIO_MARK(shared, file.inode, 3), sio_tail(shared));

  pid_t children[SYNCS];
  for (int i = 0; i < SYNCS; i++) {
    CHECK((children[i] = fork()) >= 0);
    if (children[i] == 0) prctl(PR_SET_PDEATHSIG, SIGKILL), _exit(fdatasync(others[i]) != 0);
  }
  CHECK(getchar() == '\n');
  CHECK(get(0, false) == 0 && get(2, false) == 6 && get(3, false) == 1 && get(4, true) == 7);
  CHECK(pread(table, page, 16, 2 * SIO_PAGE - 8) == 16 && page[0] == 1 && page[1] == 6);
  CHECK(pread(table, page, 16, 3 * SIO_PAGE - 8) == 16 && page[0] == 6 && page[1] == 1);
  CHECK(statx(open("table", O_RDONLY), "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_SIZE, &(struct statx){0}) == 0);
  int scratch = creat("tmp/a", 0600);
  CHECK(write(scratch, page, 8) == 8 && fallocate(scratch, 0, 0, 99) == 0 && ftruncate(scratch, 0) == 0);
  CHECK(fsync(scratch) == 0 && rename("tmp/a", "tmp/b") == 0 && link("tmp/b", "tmp/c") == 0 && unlink("tmp/b") == 0);
  for (int i = 0; i < 2; i++) CHECK(kill(children[i], SIGKILL) == 0);
  for (int i = 0; i < 2; i++) CHECK(waitpid(children[i], &status, 0) > 0 && WIFSIGNALED(status));

  CHECK(sio_is_queued(shared, file.inode, 0) && waitpid(-1, NULL, WNOHANG) == 0);
  CHECK(puts("served") >= 0 && fflush(stdout) == 0);
  for (int i = 2; i < SYNCS; i++) CHECK(waitpid(children[i], &status, 0) > 0 && status == 0);
  CHECK(!sio_is_queued(shared, file.inode, 2) && get(2, false) == 6);
}

// A copy within the kernel has the writes that were made before its source was opened.
static void splice_after_writes(void) {
  for (uint64_t value = 2, copied; value < 5; value++) {
    CHECK(syscall(SYS_fadvise64, table, 0L, (long)SIO_PAGE, POSIX_FADV_WILLNEED) == 0);
    put(0, value);
    int copy = memfd_create("copy", 0);
    CHECK(sendfile(copy, open("table", O_RDONLY), NULL, SIO_PAGE) == SIO_PAGE);
    CHECK(pread(copy, &copied, 8, 0) == 8 && copied == value);
  }
}

// Fills a hole in order, as PostgreSQL fills a new WAL file. Few of the writes need a request.
static void fill_hole(void) {
  CHECK(ftruncate(table, 4 * BLOCKS * SIO_PAGE) == 0);
  for (int block = BLOCKS; block < 4 * BLOCKS; block++) CHECK(get(block, false) == 0);
  for (int block = BLOCKS; block < 3 * BLOCKS; block++) put(block, (uint64_t)block);
  CHECK(sio_tail(shared) > BLOCKS && fdatasync(table) == 0);
  for (int block = BLOCKS; block < 4 * BLOCKS; block++)
    CHECK(get(block, block % 2) == (uint64_t)(block < 3 * BLOCKS ? block : 0));
}

// Reads and overwrites a file that is much larger than the buffer pool, from several processes at once. No block is ever
// torn, or older than a write that has returned.
static void use_local_cache(void) {
  enum { LARGE = 3 * LC_CHUNK_PAGES, WRITERS = 2, ROUNDS = 8 };
  CHECK(local.start != NULL && write(LOCAL_FILE, "", 1) < 0 && ftruncate(LOCAL_FILE, 0) < 0);
  for (int block = BLOCKS; block < LARGE; block++) put(block, 1);
  struct shared_file file;
  CHECK(fdatasync(table) == 0 && identify(table, &file));
  for (int cached = 0; cached < LARGE * 3 / 4; usleep(20000)) {
    for (int block = 0; block < LARGE; block++) CHECK(get(block, true) == 1);
    cached = 0;
    for (int block = 0; block < LARGE; block++) cached += is_local(file.object, (uint64_t)block);
  }
  int direct = 0;
  for (uint64_t block = 0, page[WORDS]; block < LARGE; block++) direct += read_local(file.object, block, page);
  CHECK(direct >= LARGE / 2);

  uint64_t *returned = mmap(NULL, LARGE * 8, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  for (int first = 0; first < WRITERS; first++) {
    if (fork() != 0) continue;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (uint64_t value = 2; value <= ROUNDS; value++) {
      for (int block = first; block < LARGE; block += WRITERS) {
        CHECK(get(block, false) == value - 1);
        put(block, value), SIO_STORE(returned[block], value);
        if (block % 16 == first) CHECK(fdatasync(table) == 0);
      }
    }
    _exit(0);
  }
  probe_random random = {1};
  for (int ended = 0, status; ended < WRITERS;) {
    off_t block = (off_t)probe_below(&random, LARGE);
    uint64_t least = SIO_LOAD(returned[block]);
    CHECK(get(block, false) >= least);
    if (waitpid(-1, &status, WNOHANG) > 0) CHECK(ended++ < WRITERS && status == 0);
  }
  CHECK(ftruncate(table, 0) == 0 && ftruncate(table, LARGE * SIO_PAGE) == 0);
  for (int block = 0; block < LARGE; block++) CHECK(get(block, false) == 0);
}

// The mount grants appends to a file that has more than so many blocks.
enum { LARGE = 128 };
static off_t blocks_of(int file) { return lseek(file, 0, SEEK_END) / SIO_PAGE; }
static void fill_large(void) { for (off_t block = blocks_of(table); block <= LARGE; block++) put(block, 1); }
// Checks the size that is seen with the library, without it, and by name.
static void check_size(off_t size) {
  struct stat status;
  CHECK(lseek(table, 0, SEEK_END) == size && stat("table", &status) == 0 && status.st_size == size);
  CHECK(syscall(SYS_lseek, table, 0L, SEEK_END) == size);
}

// Compares random calls around the end of a growing file with the same calls on a file in memory.
static void compare_growth(void) {
  static uint8_t bytes[3 * SIO_PAGE], expected[3 * SIO_PAGE];
  int model = memfd_create("model", 0), granted = 0;
  CHECK(ftruncate(table, 0) == 0);
  probe_random random = {2};
  for (int i = 0; i < 4000; i++) {
    off_t end = lseek(model, 0, SEEK_END), at = end - ((off_t)probe_below(&random, 6) - 1) * SIO_PAGE;
    size_t size = (1 + probe_below(&random, 3)) * SIO_PAGE;
    uint64_t kind = end < LARGE * SIO_PAGE ? 99 : probe_below(&random, 100), is_raw = probe_below(&random, 8) == 0;
    if (kind < 3) {
      if (probe_below(&random, 10) == 0) at = 0;
      CHECK((is_raw ? truncate("table", at) : ftruncate(table, at)) == 0 && ftruncate(model, at) == 0);
    } else if (kind < 5) {
      CHECK(posix_fallocate(table, at, (off_t)size) == 0 && posix_fallocate(model, at, (off_t)size) == 0);
    } else if (kind < 7) {
      CHECK(close(table) == 0 && (table = open("table", O_RDWR | (is_raw ? O_TRUNC : 0))) >= 0);
      if (is_raw) CHECK(ftruncate(model, 0) == 0);
    } else if (kind < 9) {
      CHECK(posix_fadvise(table, at, (off_t)size, POSIX_FADV_WILLNEED) == 0 && lseek(table, 0, SEEK_HOLE) <= end);
    } else if (kind < 30) {
      at += (off_t)probe_below(&random, 2) * 100;
      ssize_t count = is_raw ? syscall(SYS_pread64, table, bytes, size, at) : pread(table, bytes, size, at);
      CHECK(count == pread(model, expected, size, at) && memcmp(bytes, expected, (size_t)count) == 0);
    } else {
      if (kind >= 45) at = end;
      probe_fill(&random, bytes, size);
      memset(bytes, 0, probe_below(&random, 4) * SIO_PAGE);
      uint64_t tail = sio_tail(shared);
      ssize_t count = is_raw ? syscall(SYS_pwrite64, table, bytes, size, at) : pwrite(table, bytes, size, at);
      CHECK(count == pwrite(model, bytes, size, at));
      granted += at == end && sio_tail(shared) > tail;
    }
    // Each request for the attributes corrects the kernel's size, so most steps make none.
    CHECK(blocks_of(table) == blocks_of(model));
    if (probe_below(&random, 8) == 0) check_size(lseek(model, 0, SEEK_END));
  }
  CHECK(granted > 500 && fdatasync(table) == 0);
  for (off_t at = 0; at < lseek(model, 0, SEEK_END); at += SIO_PAGE) {
    CHECK(pread(table, bytes, SIO_PAGE, at) == SIO_PAGE && pread(model, expected, SIO_PAGE, at) == SIO_PAGE);
    CHECK(memcmp(bytes, expected, SIO_PAGE) == 0);
  }
}

// Appends to many files, and continues after the disk has become full. Each append then succeeds or has no effect.
static void fill_disk(void) {
  enum { FILES = 20, GRANTS = 16, GRANTED = 64 };
  static uint8_t zeros[SIO_PAGE];
  int files[FILES];
  for (int i = 0; i < FILES; i++) {
    CHECK((table = files[i] = open((char[]){(char)('a' + i), 0}, O_RDWR | O_CREAT, 0600)) >= 0);
    CHECK(ftruncate(table, LARGE * SIO_PAGE) == 0);
    put(LARGE, 1);
  }
  CHECK(puts("ready") >= 0 && fflush(stdout) == 0 && getchar() == EOF);
  for (int i = 0; i < FILES; i++) {
    table = files[i];
    off_t end = LARGE + 1;
    while (pwrite(table, zeros, SIO_PAGE, end * SIO_PAGE) == SIO_PAGE) end++;
    CHECK(errno == ENOSPC && blocks_of(table) == end && end == LARGE + 1 + (i < FILES - GRANTS ? 0 : GRANTED));
    for (off_t block = LARGE; block < end; block++) put(block, 2);
    CHECK(fdatasync(table) == 0 && get(end - 1, true) == 2);
  }
}

// A backend that dies after the first step of an append leaves a page of zeros, and a wrong shared size is limited.
static void abandon_append(void) {
  struct shared_file file;
  fill_large();
  CHECK(identify(table, &file) && sio_append(shared, file.inode, LARGE + 1, 1));
  check_size((LARGE + 2) * SIO_PAGE);
  CHECK(get(LARGE + 1, false) == 0 && get(LARGE + 1, true) == 0);
  put(LARGE + 2, 3);
  CHECK(fdatasync(table) == 0 && get(LARGE + 1, true) == 0 && get(LARGE + 2, true) == 3);
  sio_set_blocks(shared, file.inode, 1 << 20);
  CHECK(syscall(SYS_lseek, table, 0L, SEEK_END) == (LARGE + 1 + 64) * SIO_PAGE);
}

int probe_shared(const char *name) {
  CHECK(shared.start != NULL && (table = open("table", O_RDWR | O_CREAT | O_TRUNC, 0600)) >= 0);
  for (int block = 0; block < BLOCKS; block++) put(block, 1);
  CHECK((local.start != NULL || sio_tail(shared) == 0) && fdatasync(table) == 0);
  static uint8_t page[SIO_PAGE];
  if (!strcmp(name, "compare")) {
    compare();
  } else if (!strcmp(name, "interrupt")) {
    interrupt_writes();
  } else if (!strcmp(name, "kill")) {
    kill_writers();
  } else if (!strcmp(name, "stalled")) {
    use_stalled_ring();
  } else if (!strcmp(name, "splice")) {
    splice_after_writes();
  } else if (!strcmp(name, "local")) {
    use_local_cache();
  } else if (!strcmp(name, "hole")) {
    fill_hole();
  } else if (!strcmp(name, "growth")) {
    compare_growth();
  } else if (!strcmp(name, "full")) {
    fill_disk();
  } else if (!strcmp(name, "abandon")) {
    abandon_append();
  } else if (!strcmp(name, "append")) {
    fill_large();
    for (int block = LARGE + 1; block < LARGE + 11; block++) put(block, block == LARGE + 5);
    CHECK(sio_tail(shared) == 10 && fdatasync(table) == 0);
  } else if (!strcmp(name, "access")) {
    CHECK(write(FRAMES_FILE, page, 1) < 0 && ftruncate(FRAMES_FILE, 0) < 0);
    CHECK(pwrite(open("table", O_RDONLY), page, SIO_PAGE, 0) < 0 && errno == EBADF);
    CHECK(pread(open("table", O_WRONLY), page, SIO_PAGE, 0) < 0 && errno == EBADF);
    CHECK(pwrite(open("table", O_RDWR | O_DSYNC), page, SIO_PAGE, 0) == SIO_PAGE && sio_tail(shared) == 0);
  } else if (!strcmp(name, "hot")) {
    for (int block = 0; block < BLOCKS; block++) CHECK(get(block, false) == 1);
    for (int block = 0; block < BLOCKS; block++) put(block, 2);
    CHECK(sio_tail(shared) == BLOCKS);
  } else {
    if (!strcmp(name, "bad-tail")) {
      SIO_STORE(SIO_HEADER(shared)->tail, UINT64_MAX);
    } else if (!strcmp(name, "bad-file")) {
      while (!sio_enqueue(shared, UINT64_MAX, 0, page)) {}
    } else {
      CHECK(!strcmp(name, "fenced") && puts("ready") >= 0 && fflush(stdout) == 0 && getchar() == EOF);
      // Either the write fails, or the sync does.
      if (pwrite(table, page, SIO_PAGE, 0) < 0) CHECK(errno == EIO);
    }
    for (int i = 0; i < 2; i++) CHECK(fdatasync(table) < 0 && errno == EIO);
    CHECK(pread(table, page, SIO_PAGE, 0) < 0 && errno == EIO);
    CHECK(pwrite(table, page, SIO_PAGE, 0) < 0 && errno == EIO);
  }
  return 0;
}
