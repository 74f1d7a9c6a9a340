/* `page-out PID DIRECTORY` evicts the pages that a process has mapped from files in a directory.
 * Dropping a file from the page cache skips such pages, and etcd maps its whole database.
 */
#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

int main(int count, char **arguments) {
  if (count != 3) return fputs("usage: page-out PID DIRECTORY\n", stderr), 2;
  char line[8192];
  snprintf(line, sizeof line, "/proc/%s/maps", arguments[1]);
  FILE *maps = fopen(line, "r");
  int process = syscall(SYS_pidfd_open, atoi(arguments[1]), 0);
  if (!maps || process < 0) return perror(line), 1;
  while (fgets(line, sizeof line, maps)) {
    unsigned long from, to;
    if (!strstr(line, arguments[2]) || sscanf(line, "%lx-%lx", &from, &to) != 2) continue;
    while (from < to) { /* One call handles at most 2 GiB. */
      long done = syscall(SYS_process_madvise, process, &(struct iovec){ (void *)from, to - from }, 1, MADV_PAGEOUT, 0);
      if (done <= 0) return perror("process_madvise"), 1;
      from += done;
    }
  }
}
