// Emulates a long-distance line between two tun devices. Each packet arrives DELAY_MS later, at a
// rate of at most MBIT per second. LOSS is the probability of dropping a packet, with a fixed seed.
//   delay NAME_A NAME_B DELAY_MS MBIT LOSS
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

enum { SLOTS = 8192, MTU = 9000 };
struct packet { double due; int size; char bytes[MTU]; };
struct direction { int from, to; unsigned head, tail; double busy_until; struct packet *queue; };

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static int open_tun(const char *name) {
  struct ifreq request = { .ifr_flags = IFF_TUN | IFF_NO_PI };
  strncpy(request.ifr_name, name, IFNAMSIZ - 1);
  int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (fd < 0 || ioctl(fd, TUNSETIFF, &request) < 0) { perror(name); exit(1); }
  return fd;
}

int main(int count, char **words) {
  if (count != 6) { fputs("usage: delay NAME_A NAME_B DELAY_MS MBIT LOSS\n", stderr); return 2; }
  int a = open_tun(words[1]), b = open_tun(words[2]);
  double delay = atof(words[3]) / 1e3, bytes_per_second = atof(words[4]) * 1e6 / 8;
  double loss = atof(words[5]);
  srand48(1);
  puts("up");
  fflush(stdout);
  struct direction both[2] = { { .from = a, .to = b }, { .from = b, .to = a } };
  for (int i = 0; i < 2; i++) both[i].queue = calloc(SLOTS, sizeof(struct packet));
  for (;;) {
    double next = now() + 1;
    struct pollfd watched[2];
    for (int i = 0; i < 2; i++) {
      struct direction *way = &both[i];
      while (way->tail - way->head < SLOTS) {
        struct packet *packet = &way->queue[way->tail % SLOTS];
        if ((packet->size = read(way->from, packet->bytes, MTU)) <= 0) break;
        if (loss > 0 && drand48() < loss) continue;
        double time = now();
        way->busy_until = (way->busy_until > time ? way->busy_until : time) + packet->size / bytes_per_second;
        packet->due = way->busy_until + delay;
        way->tail++;
      }
      for (; way->head != way->tail; way->head++) {
        struct packet *packet = &way->queue[way->head % SLOTS];
        if (packet->due > now()) { if (packet->due < next) next = packet->due; break; }
        if (write(way->to, packet->bytes, packet->size) < 0) continue; // The device is down: the packet is lost.
      }
      watched[i] = (struct pollfd){ .fd = way->from, .events = way->tail - way->head < SLOTS ? POLLIN : 0 };
    }
    double wait = next - now();
    if (wait < 0.0005) wait = 0.0005;
    ppoll(watched, 2, &(struct timespec){ (time_t)wait, (wait - (time_t)wait) * 1e9 }, NULL);
  }
}
