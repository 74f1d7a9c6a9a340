/* Fails the n-th write or sync below a directory. It is loaded before the C library, so it also gets the calls of SQLite. */

#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* GROWTH is a write that makes its file longer. After the n-th, all further ones fail too, as on a full disk. */
enum call { WRITE, SYNC, GROWTH, NONE };

static enum call armed = NONE;
static int left, code;
static char directory[4096], failed[4096];

void arm(const char *below, enum call call, int n, int error) {
  strcpy(directory, below);
  failed[0] = 0;
  left = n;
  code = error;
  armed = call;
}

void disarm(void) { armed = NONE; }

/* The file of the last failed call. Empty if no call has failed. */
const char *failed_path(void) { return failed; }

static int fails(enum call call, int file) {
  if (call != armed) return 0;
  char link[32], path[4096] = "";
  sprintf(link, "/proc/self/fd/%d", file);
  if (readlink(link, path, sizeof path - 1) < 0) return 0;
  if (strncmp(path, directory, strlen(directory)) != 0 || --left > 0) return 0;
  strcpy(failed, path);
  if (call != GROWTH) disarm();
  errno = code;
  return 1;
}

/* 0 if a write up to the offset `end` may happen. */
int write_error(int file, int end) {
  struct stat found;
  int grows = armed == GROWTH && fstat(file, &found) == 0 && end > found.st_size;
  return fails(grows ? GROWTH : WRITE, file) ? code : 0;
}

ssize_t pwrite64(int file, const void *bytes, size_t count, off64_t offset) {
  return write_error(file, offset + count) ? -1 : syscall(SYS_pwrite64, file, bytes, count, offset);
}

ssize_t pwrite(int file, const void *bytes, size_t count, off_t offset) {
  return pwrite64(file, bytes, count, offset);
}

/* The test loses no power, so a successful sync need not wait for the disk. */
int fsync(int file) { return fails(SYNC, file) ? -1 : 0; }
int fdatasync(int file) { return fsync(file); }
