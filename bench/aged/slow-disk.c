// Preloaded into a node on Linux, this library imitates a cloud volume. Each sync takes 2 ms longer. Half of the pages
// of glyn.db take 0.5 ms longer, unless the process has read or written them before. A sequential miss reads 128 kB ahead.
#define _GNU_SOURCE
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { PAGE_BYTES = 4096, PAGES = 1 << 26, PAGES_AHEAD = 32, FILES = 4096 };
enum { UNKNOWN, STORE, OTHER };

static char is_cached[PAGES + PAGES_AHEAD], kinds[FILES];
static __thread unsigned long last_page;

static void delay(int microseconds) {
  prctl(PR_SET_TIMERSLACK, 1);
  usleep(microseconds);
}

static void forget(int fd) {
  if (fd >= 0 && fd < FILES) kinds[fd] = UNKNOWN;
}

static int is_store(int fd) {
  if (fd < 0 || fd >= FILES) return 0;
  if (kinds[fd] == UNKNOWN) {
    char link[32], path[4096];
    sprintf(link, "/proc/self/fd/%d", fd);
    ssize_t length = readlink(link, path, sizeof path);
    kinds[fd] = length > 8 && !memcmp(path + length - 8, "/glyn.db", 8) ? STORE : OTHER;
  }
  return kinds[fd] == STORE;
}

int close(int fd) {
  forget(fd);
  return syscall(SYS_close, fd);
}

int fsync(int fd) {
  delay(2000);
  return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
  delay(2000);
  return syscall(SYS_fdatasync, fd);
}

ssize_t pwrite64(int fd, const void *from, size_t count, off64_t at) {
  if (is_store(fd)) is_cached[at / PAGE_BYTES % PAGES] = 1;
  return syscall(SYS_pwrite64, fd, from, count, at);
}

ssize_t pread64(int fd, void *to, size_t count, off64_t at) {
  // Node.js closes files without calling close(). SQLite reads the header of each database that it opens.
  if (at == 0 && count < PAGE_BYTES) forget(fd);
  if (count == PAGE_BYTES && is_store(fd)) {
    unsigned long page = at / PAGE_BYTES % PAGES;
    if (!is_cached[page] && (page * 0x9E3779B97F4A7C15ul >> 32) % 100 < 50) {
      delay(500);
      memset(is_cached + page, 1, page == last_page + 1 ? PAGES_AHEAD : 1);
    }
    last_page = page;
  }
  return syscall(SYS_pread64, fd, to, count, at);
}
