/*
 * An LD_PRELOAD library that appends every change below $TRACE_ROOT to the file $TRACE_FILE. trace.ts describes the format.
 *
 * A change and its record share a mutex, so the trace has the order in which the kernel saw the changes. A sync is recorded
 * before it begins and after it ends, and other threads continue meanwhile.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define REAL(name) ((typeof(&name))dlsym(RTLD_NEXT, #name))
#define DESCRIPTORS_MAX 4096
/* Widens the time in which a premature acknowledgement is recorded before the end of its sync. */
#define SYNC_DELAY_MICROSECONDS 2000

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static const char *root;
static int trace = -1;
static _Atomic char tracked[DESCRIPTORS_MAX];

__attribute__((constructor)) static void start(void) {
  trace = REAL(open64)(getenv("TRACE_FILE"), O_WRONLY | O_APPEND | O_CLOEXEC);
  if (trace < 0) abort();
  root = getenv("TRACE_ROOT");
}

/* The path relative to the root, or nullptr. */
static const char *below(const char *path) {
  if (root == nullptr || strncmp(path, root, strlen(root)) != 0) return nullptr;
  path += strlen(root);
  return *path == '\0' ? "/" : *path == '/' ? path : nullptr;
}

static int is_tracked(int fd) { return fd >= 0 && fd < DESCRIPTORS_MAX && tracked[fd]; }

/* One system call, so that it does not interleave with the records of the test process. */
static void record(const void *bytes, size_t length, const char *format, ...) {
  int saved = errno;
  char line[8192];
  va_list arguments;
  va_start(arguments, format);
  size_t count = vsnprintf(line, sizeof line, format, arguments);
  va_end(arguments);
  struct iovec parts[] = {{line, count}, {(void *)bytes, length}};
  if (count >= sizeof line || writev(trace, parts, 2) != (ssize_t)(count + length)) abort();
  errno = saved;
}

#define RECORDED(is_relevant, call, ...)     \
  if (!(is_relevant)) return call;           \
  pthread_mutex_lock(&mutex);                \
  typeof(call) result = call;            \
  if (result >= 0) { __VA_ARGS__; }          \
  pthread_mutex_unlock(&mutex);              \
  return result

int open64(const char *path, int flags, ...) {
  va_list arguments;
  va_start(arguments, flags);
  mode_t mode = flags & O_CREAT ? va_arg(arguments, mode_t) : 0;
  va_end(arguments);
  RECORDED(below(path), REAL(open64)(path, flags, mode), {
    if (result >= DESCRIPTORS_MAX || flags & (O_TRUNC | O_APPEND | O_DSYNC)) abort();
    tracked[result] = 1;
    record(nullptr, 0, "open\t%d\t%s\n", result, below(path));
  });
}

/* libuv closes files with syscall(2), which is not intercepted. A descriptor that was reused is recognized by its target. */
static int still_tracked(int fd) {
  if (!is_tracked(fd)) return 0;
  char link[32], target[4096];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, target, sizeof target - 1);
  if (length < 0) return 0;
  target[length] = '\0';
  return below(target) != nullptr;
}

ssize_t pwrite64(int fd, const void *bytes, size_t length, off64_t position) {
  RECORDED(still_tracked(fd), REAL(pwrite64)(fd, bytes, length, position),
           record(bytes, result, "write\t%d\t%ld\t%zd\n", fd, (long)position, result));
}

ssize_t pwritev64(int fd, const struct iovec *parts, int count, off64_t position) {
  RECORDED(still_tracked(fd), REAL(pwritev64)(fd, parts, count, position), {
    for (size_t rest = result; rest > 0; parts++) {
      size_t length = parts->iov_len < rest ? parts->iov_len : rest;
      record(parts->iov_base, length, "write\t%d\t%ld\t%zu\n", fd, (long)position, length);
      position += length;
      rest -= length;
    }
  });
}

int ftruncate64(int fd, off64_t size) {
  RECORDED(still_tracked(fd), REAL(ftruncate64)(fd, size), record(nullptr, 0, "truncate\t%d\t%ld\n", fd, (long)size));
}

int rename(const char *from, const char *to) {
  RECORDED(below(from) && below(to), REAL(rename)(from, to), record(nullptr, 0, "rename\t%s\t%s\n", below(from), below(to)));
}

int mkdir(const char *path, mode_t mode) {
  RECORDED(below(path), REAL(mkdir)(path, mode), record(nullptr, 0, "mkdir\t%s\n", below(path)));
}

int unlink(const char *path) { RECORDED(below(path), REAL(unlink)(path), record(nullptr, 0, "remove\t%s\n", below(path))); }

/* Newer versions of Node.js implement rmSync with std::filesystem, which calls this. */
int remove(const char *path) { RECORDED(below(path), REAL(remove)(path), record(nullptr, 0, "remove\t%s\n", below(path))); }

int rmdir(const char *path) { RECORDED(below(path), REAL(rmdir)(path), record(nullptr, 0, "remove\t%s\n", below(path))); }

/* The images are built from the trace, so the real disk need not sync. */
static int recorded_sync(int fd) {
  pthread_mutex_lock(&mutex);
  record(nullptr, 0, "sync\t%d\t%d\n", fd, gettid());
  pthread_mutex_unlock(&mutex);
  usleep(SYNC_DELAY_MICROSECONDS);
  record(nullptr, 0, "synced\t%d\n", gettid());
  return 0;
}

int fsync(int fd) { return still_tracked(fd) ? recorded_sync(fd) : REAL(fsync)(fd); }

int fdatasync(int fd) { return still_tracked(fd) ? recorded_sync(fd) : REAL(fdatasync)(fd); }

/* Builds of libuv without _FILE_OFFSET_BITS=64 call these names, which are the same functions on a 64-bit system. */
#define ALIAS(name, target) __asm__(".globl " #name "\n.type " #name ", %function\n.set " #name ", " #target)
ALIAS(open, open64);
ALIAS(__open_2, open64);
ALIAS(pwrite, pwrite64);
ALIAS(pwritev, pwritev64);
ALIAS(ftruncate, ftruncate64);
