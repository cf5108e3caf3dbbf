// Prints the kernel's performance events for processes, until its input ends. It needs root. The
// argument is the sampling period in nanoseconds. Each line is `TIME KIND PID [DETAIL]`:
//
//   fork PID PARENT   exec PID NAME   sync PID   run PID, a sample of CPU time
//   mark 0            all earlier events have been printed, but not in order
//
// The events belong to the CPUs, because those of a process tree would end at sudo.

#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <inttypes.h>
#include <linux/perf_event.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define TRACING "/sys/kernel/tracing"
enum { ring_bytes = 1 << 21, pause_ms = 50 };

struct ring {
  struct perf_event_mmap_page *page;
  const char *kind;
};
static struct ring *rings;
static int ring_count;

static uint64_t tracepoint_of(const char *call) {
  char path[128];
  uint64_t id;
  snprintf(path, sizeof path, TRACING "/events/syscalls/sys_enter_%s/id", call);
  FILE *file = fopen(path, "r");
  if (!file || fscanf(file, "%" SCNu64, &id) != 1) err(1, "%s", path);
  fclose(file);
  return id;
}

static void open_rings(struct perf_event_attr event, const char *kind) {
  event.size = sizeof event;
  event.sample_type = PERF_SAMPLE_TID | PERF_SAMPLE_TIME;
  event.sample_id_all = event.use_clockid = 1;
  event.clockid = CLOCK_MONOTONIC;
  for (int cpu = 0; cpu < sysconf(_SC_NPROCESSORS_CONF); cpu++) {
    int fd = syscall(SYS_perf_event_open, &event, -1, cpu, -1, 0);
    if (fd < 0 && errno == ENODEV) continue;  // The CPU is offline.
    if (fd < 0) err(1, "perf_event_open");
    void *page = mmap(NULL, getpagesize() + ring_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    rings = reallocarray(rings, ring_count + 1, sizeof *rings);
    if (page == MAP_FAILED || !rings) err(1, "cannot allocate a buffer");
    rings[ring_count++] = (struct ring){page, kind};
  }
}

static void print_record(const struct perf_event_header *header, const char *kind) {
  const uint32_t *ids = (const uint32_t *)(header + 1);
  // With this sample_type, every record ends with its time.
  uint64_t time = ((const uint64_t *)header)[header->size / 8 - 1];
  if (header->type == PERF_RECORD_LOST) errx(1, "the kernel has dropped events");
  if (header->type == PERF_RECORD_SAMPLE) printf("%" PRIu64 " %s %u\n", time, kind, ids[0]);
  // A new thread has the process ID of its creator.
  if (header->type == PERF_RECORD_FORK && ids[0] != ids[1]) {
    printf("%" PRIu64 " fork %u %u\n", time, ids[0], ids[1]);
  }
  if (header->type == PERF_RECORD_COMM && header->misc & PERF_RECORD_MISC_COMM_EXEC) {
    const char *name = (const char *)(ids + 2);
    printf("%" PRIu64 " exec %u %.*s\n", time, ids[0], (int)strcspn(name, "\n"), name);
  }
}

static void drain(struct ring ring) {
  static uint64_t record[8192];
  const char *data = (const char *)ring.page + ring.page->data_offset;
  uint64_t head = __atomic_load_n(&ring.page->data_head, __ATOMIC_ACQUIRE);
  for (uint64_t tail = ring.page->data_tail; tail < head;) {
    struct perf_event_header header;
    memcpy(&header, data + tail % ring_bytes, sizeof header);
    // A record can wrap around the end of the ring, but not within a word.
    for (int at = 0; at < header.size / 8; at++, tail += 8) {
      memcpy(record + at, data + tail % ring_bytes, 8);
    }
    print_record((const struct perf_event_header *)record, ring.kind);
  }
  __atomic_store_n(&ring.page->data_tail, head, __ATOMIC_RELEASE);
}

int main(int count, char **arguments) {
  if (count != 2) errx(2, "usage: process-events NANOSECONDS");
  if (access(TRACING "/events", F_OK) != 0 &&
      (unshare(CLONE_NEWNS) || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) ||
       mount("tracefs", TRACING, "tracefs", 0, NULL))) {
    err(1, "cannot mount " TRACING);
  }
  struct perf_event_attr clock = {.type = PERF_TYPE_SOFTWARE, .config = PERF_COUNT_SW_CPU_CLOCK};
  clock.sample_period = strtoull(arguments[1], NULL, 10);
  clock.exclude_idle = clock.task = clock.comm = clock.comm_exec = 1;
  open_rings(clock, "run");
  for (const char **call = (const char *[]){"fsync", "fdatasync", "syncfs", NULL}; *call; call++) {
    struct perf_event_attr entry = {.type = PERF_TYPE_TRACEPOINT, .sample_period = 1};
    entry.config = tracepoint_of(*call);
    open_rings(entry, "sync");
  }
  do {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    for (int at = 0; at < ring_count; at++) drain(rings[at]);
    printf("%" PRIu64 " mark 0\n", (uint64_t)now.tv_sec * 1000000000 + now.tv_nsec);
    fflush(stdout);
  } while (poll(&(struct pollfd){.fd = 0, .events = POLLIN}, 1, pause_ms) <= 0);
}
