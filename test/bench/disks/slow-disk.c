/* A block device with the latency of a cloud volume, mounted as ext4. Linux, root, /dev/fuse and loop devices.
 *
 *   cc -O2 -o slow-disk slow-disk.c
 *   mkdir d; ./slow-disk d 4 &        # 4 GiB, kept in memory. Prints "ready". Best inside `unshare -m`
 *   cp -a seed/. d; sync -f d         # it starts without delays
 *   echo 1000 2000 250 >d.speed       # microseconds of a read, of a write, and MB/s (0: no limit). In force within 50 ms
 *   cat /sys/dev/block/$(mountpoint -d d)/stat      # requests and sectors so far
 *   kill $!                           # unmounts; the content is gone. So does the end of its parent
 *
 * In place of the size, the path of an ext4 image (with a slash) gives the first content. The image is not changed, and
 * disks with one image share its memory.
 *
 * The delay lies below the page cache, so it is the same for every program, whether it uses read, mmap or io_uring,
 * and a cached page costs nothing. Requests wait in parallel. The device has no write cache: a sync costs one write,
 * and two more if ext4 must commit its journal. There is no limit of requests a second.
 * To make a file cold: `dd if=FILE iflag=nocache count=0`. Mapped pages need page-out.c first.
 *
 * ext4 -> loop device with direct I/O -> the only file of a FUSE mount -> this program, which answers late.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <linux/loop.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { REQUEST_BYTES = 256 << 10, WAITING_MAX = 4096 };
struct request { double due; uint64_t id, offset; uint32_t bytes, is_write; };

static struct request waiting[WAITING_MAX];
static int waiting_count, fuse, seed = -1;
static char *content, speed_path[4096];
static uint64_t size;
static double read_us, write_us, mb_per_s, busy_until[2];
static int has_one_queue;

static int must(int result, const char *what) {
  if (result < 0) { perror(what); exit(1); }
  return result;
}

static double now_us(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return t.tv_sec * 1e6 + t.tv_nsec / 1e3;
}

static void reply(uint64_t id, int error, void *body, size_t bytes) {
  struct fuse_out_header head = { sizeof head + bytes, -error, id };
  struct iovec parts[] = { { &head, sizeof head }, { body, bytes } };
  if (writev(fuse, parts, 2) < 0 && errno != ENOENT) perror("reply");
}

static void complete(struct request r) {
  struct fuse_write_out written = { .size = r.bytes };
  if (r.is_write) reply(r.id, 0, &written, sizeof written);
  else reply(r.id, 0, content + r.offset, r.bytes);
}

static void read_speed(double now) {
  static double last;
  if (now - last < 50e3) return;
  last = now;
  FILE *file = fopen(speed_path, "r");
  if (!file) return;
  if (fscanf(file, "%lf %lf %lf %d", &read_us, &write_us, &mb_per_s, &has_one_queue) == 2) mb_per_s = 0;
  fclose(file);
  if (read_us + write_us + mb_per_s == 0) /* Full speed also ends a hang. */
    for (int i = 0; i < waiting_count; i++) waiting[i].due = now;
}

/* Reads and writes each have the whole bandwidth. A request of up to 16 KiB uses it, but overtakes large ones.
 * With a 1 as the fourth number of the speed, all requests wait in one queue. */
static void postpone(struct request r) {
  double now = now_us(), *busy = &busy_until[r.is_write && !has_one_queue];
  read_speed(now);
  *busy = (*busy > now ? *busy : now) + (mb_per_s > 0 ? r.bytes / mb_per_s : 0);
  r.due = (has_one_queue || r.bytes > 16 << 10 ? *busy : now) + (r.is_write ? write_us : read_us);
  if (waiting_count == WAITING_MAX) complete(r);
  else waiting[waiting_count++] = r;
}

static void handle(struct fuse_in_header *in) {
  struct fuse_write_in *io = (void *)(in + 1); /* A read begins with the same fields. */
  struct fuse_init_out init = { .major = 7, .minor = 31, .flags = FUSE_ASYNC_READ | FUSE_ASYNC_DIO | FUSE_BIG_WRITES | FUSE_MAX_PAGES,
    .max_background = 2048, .congestion_threshold = 2048, .max_write = REQUEST_BYTES, .max_pages = REQUEST_BYTES >> 12 };
  struct fuse_attr_out attributes = { .attr_valid = 1 << 30, .attr = { .ino = 1, .size = size, .mode = S_IFREG | 0600, .nlink = 1 } };
  struct fuse_open_out opened = { .open_flags = FOPEN_DIRECT_IO };
  struct fuse_statfs_out sizes = { .st = { .bsize = 4096 } };
  struct fuse_fallocate_in *hole = (void *)(in + 1);
  switch (in->opcode) {
  case FUSE_INIT: reply(in->unique, 0, &init, sizeof init); break;
  case FUSE_GETATTR: reply(in->unique, 0, &attributes, sizeof attributes); break;
  case FUSE_OPEN: reply(in->unique, 0, &opened, sizeof opened); break;
  case FUSE_WRITE: memcpy(content + io->offset, io + 1, io->size); /* fall through */
  case FUSE_READ: postpone((struct request){ 0, in->unique, io->offset, io->size, in->opcode == FUSE_WRITE }); break;
  /* A loop device can discard blocks if it learns their size. With an image, discarded blocks would not read as zeros. */
  case FUSE_STATFS: if (seed < 0) reply(in->unique, 0, &sizes, sizeof sizes); else reply(in->unique, ENOSYS, NULL, 0); break;
  case FUSE_FALLOCATE: reply(in->unique, seed < 0 && !madvise(content + hole->offset, hole->length, MADV_DONTNEED) ? 0 : ENOSYS, NULL, 0); break;
  case FUSE_FORGET: case FUSE_BATCH_FORGET: case FUSE_INTERRUPT: break;
  default: reply(in->unique, ENOSYS, NULL, 0);
  }
}

/* Closes first: an unmount at the exit would otherwise wait for this very process. */
static void end_server(int unused) { (void)unused; close(fuse); _exit(0); }

/* Lays the data of the image over the content. It is locked in memory, so that no request waits for a real disk. */
static void map_seed(void) {
  for (off_t from, to = 0; (from = lseek(seed, to, SEEK_DATA)) >= 0;) {
    to = lseek(seed, from, SEEK_HOLE);
    void *own = mmap(content + from, to - from, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_FIXED | MAP_NORESERVE, seed, from);
    void *shared = mmap(NULL, to - from, PROT_READ, MAP_SHARED, seed, from); /* To lock `own` would copy it. */
    must(own == MAP_FAILED || shared == MAP_FAILED ? -1 : mlock(shared, to - from), "mapping of the image");
  }
}

static void serve(void) {
  static uint64_t buffer[(REQUEST_BYTES + 8192) / 8];
  setsid();
  signal(SIGUSR1, end_server);
  prctl(PR_SET_PDEATHSIG, SIGUSR1);
  sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){ 1 }); /* A disk does not wait for a processor. */
  for (;;) {
    int got = read(fuse, buffer, sizeof buffer);
    if (got > 0) handle((void *)buffer);
    else if (errno == ENODEV) end_server(0);
    double now = now_us(), next = now + 9e5;
    read_speed(now);
    for (int i = waiting_count - 1; i >= 0; i--) {
      if (waiting[i].due <= now + 50) { complete(waiting[i]); waiting[i] = waiting[--waiting_count]; }
      else if (waiting[i].due < next) next = waiting[i].due;
    }
    if (got <= 0) ppoll(&(struct pollfd){ fuse, POLLIN, 0 }, 1, &(struct timespec){ 0, (next - now) * 1e3 }, NULL);
  }
}

int main(int count, char **arguments) {
  if (count != 3) return fputs("usage: slow-disk DIRECTORY GIB|IMAGE\n", stderr), 2;
  char *directory = arguments[1], image[] = "/tmp/slow-disk-XXXXXX", text[256], device[32];
  if (strchr(arguments[2], '/')) seed = must(open(arguments[2], O_RDONLY), arguments[2]);
  size = seed < 0 ? (uint64_t)atoi(arguments[2]) << 30 : (uint64_t)lseek(seed, 0, SEEK_END);
  content = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  must(content == MAP_FAILED ? -1 : 0, "mmap");
  if (seed >= 0) map_seed();
  snprintf(speed_path, sizeof speed_path, "%s.speed", directory);
  sigset_t ends;
  sigemptyset(&ends); sigaddset(&ends, SIGTERM); sigaddset(&ends, SIGINT); sigaddset(&ends, SIGHUP);
  sigprocmask(SIG_BLOCK, &ends, NULL);
  prctl(PR_SET_PDEATHSIG, SIGTERM);

  fuse = must(open("/dev/fuse", O_RDWR | O_NONBLOCK), "/dev/fuse");
  close(must(mkstemp(image), image));
  snprintf(text, sizeof text, "fd=%d,rootmode=100000,user_id=0,group_id=0,allow_other", fuse);
  must(mount("slow-disk", image, "fuse", 0, text), "mount of FUSE");
  if (must(fork(), "fork") == 0) serve();
  close(fuse);
  struct loop_config config = { .fd = must(open(image, O_RDWR | O_DIRECT), image), .block_size = 4096,
    .info.lo_flags = LO_FLAGS_DIRECT_IO | LO_FLAGS_AUTOCLEAR };
  int control = open("/dev/loop-control", O_RDWR), loop, attached;
  do {
    snprintf(device, sizeof device, "/dev/loop%d", ioctl(control, LOOP_CTL_GET_FREE));
    loop = open(device, O_RDWR);
    attached = ioctl(loop, LOOP_CONFIGURE, &config);
  } while (attached < 0 && errno == EBUSY && close(loop) == 0);
  umount2(image, MNT_DETACH); unlink(image); close(config.fd);
  must(attached, "loop device");

  long read_ahead;
  ioctl(loop, BLKRAGET, &read_ahead);
  ioctl(loop, BLKRASET, 256L); /* 128 KiB, the usual default */
  snprintf(text, sizeof text, "mkfs.ext4 -q -m 0 -N 20000 -E nodiscard,lazy_itable_init=1,lazy_journal_init=1 %s", device);
  if (seed < 0) must(system(text) == 0 ? 0 : -1, "mkfs.ext4");
  must(mount(device, directory, "ext4", MS_NOATIME, "noinit_itable"), directory);
  puts("ready"); fflush(stdout);
  sigwaitinfo(&ends, NULL);
  ioctl(loop, BLKRASET, read_ahead);
  return umount2(directory, MNT_DETACH) < 0;
}
