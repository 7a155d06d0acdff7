/*
 * An LD_PRELOAD library that stalls the disk of a process. While $STALL_CONTROL is a symbolic link to `syncs:PREFIX` or
 * `writes:PREFIX`, no fsync of a file whose path begins with PREFIX starts. With `writes`, no write starts either.
 * With `no-syncs:PREFIX`, such an fsync succeeds without reaching the disk.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#define REAL(name) ((typeof(&name))dlsym(RTLD_NEXT, #name))
constexpr useconds_t poll_microseconds = 5000;

/* The first letter of the control link if it applies to this call, or 0. */
static char mode_of(int fd, bool is_sync) {
  char control[4096] = "", link[32], path[4096] = "";
  if (readlink(getenv("STALL_CONTROL"), control, sizeof control - 1) < 0) return 0;
  if (!is_sync && control[0] != 'w') return 0;
  const char *prefix = strchr(control, ':') + 1;
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  return readlink(link, path, sizeof path - 1) > 0 && strncmp(path, prefix, strlen(prefix)) == 0 ? control[0] : 0;
}

/* Returns whether to make the call. */
static bool wait_for_disk(int fd, bool is_sync) {
  int saved = errno;
  char mode;
  while ((mode = mode_of(fd, is_sync)) != 0 && mode != 'n') usleep(poll_microseconds);
  errno = saved;
  return mode == 0;
}

#define STALLED(name, is_sync, ...) return wait_for_disk(fd, is_sync) ? REAL(name)(__VA_ARGS__) : 0

int fsync(int fd) { STALLED(fsync, true, fd); }
int fdatasync(int fd) { STALLED(fdatasync, true, fd); }
int ftruncate64(int fd, off64_t size) { STALLED(ftruncate64, false, fd, size); }
ssize_t pwrite64(int fd, const void *bytes, size_t length, off64_t at) { STALLED(pwrite64, false, fd, bytes, length, at); }
ssize_t pwritev64(int fd, const struct iovec *parts, int count, off64_t at) { STALLED(pwritev64, false, fd, parts, count, at); }

/* Builds of libuv without _FILE_OFFSET_BITS=64 call these names, which are the same functions on a 64-bit system. */
#define ALIAS(name, target) __asm__(".globl " #name "\n.type " #name ", %function\n.set " #name ", " #target)
ALIAS(pwrite, pwrite64);
ALIAS(pwritev, pwritev64);
ALIAS(ftruncate, ftruncate64);
