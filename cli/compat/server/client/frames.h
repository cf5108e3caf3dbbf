// Sends and receives the frames of ../frames.ts. After any error, `server` is -1.

#define BIT(signal) (1UL << ((signal) - 1))
#define VERSION "1"

enum { HEADER = 5, REQUEST_MAX = 1 << 20, FRAME_MAX = 2 << 20, FIELDS_MAX = 1 << 16 };
enum { AF_LOCAL = 1, SOCK_STREAM = 1, SOCKET_LEVEL = 1, PEER_CREDENTIALS = 17, MSG_NOSIGNAL = 0x4000 };
// Longer than the timeout of any request to the daemon.
enum { SILENCE_SECONDS = 900 };

static long server = -1;
// Becomes readable when a blocked signal is to end the client, which then waits for the server no longer.
static int interrupts = -1;
// Something has been printed, or may have been submitted.
static bool is_visible;
static char outgoing[HEADER + REQUEST_MAX], incoming[FRAME_MAX + 1];
static size_t outgoing_length, outgoing_fields;
static bool is_full;

// A negative time is unlimited. The kernel subtracts the time that has passed.
static long poll_all(struct pollfd *all, int count, long seconds) {
  struct timespec rest = {seconds, 0};
  long ready;
  do ready = SYS(ppoll, all, count, seconds < 0 ? NULL : &rest);
  while (ready == -EINTR);
  return ready;
}

static bool becomes_ready(int fd, short events, long seconds) {
  struct pollfd all[] = {{fd, events, 0}, {interrupts, POLLIN, 0}};
  return poll_all(all, 2, seconds) > 0 && all[0].revents;
}

// Returns 0 or an error. Another process may have made the descriptor nonblocking.
static long print(int fd, const char *bytes, size_t length) {
  while (length > 0) {
    long written = SYS(write, fd, bytes, length);
    if (written > 0) bytes += written, length -= written;
    else if (written == -EAGAIN && becomes_ready(fd, POLLOUT, -1)) continue;
    else if (written != -EINTR) return written ? written : -EIO;
  }
  return 0;
}

static void disconnect(void) {
  if (server >= 0) SYS(close, server);
  server = -1;
}

static bool transfer(bool is_sending, char *bytes, size_t length, long seconds) {
  while (server >= 0 && length > 0) {
    long count = is_sending ? SYS(sendto, server, bytes, length, MSG_NOSIGNAL) : SYS(read, server, bytes, length);
    if (count > 0) bytes += count, length -= count;
    else if (count != -EAGAIN || !becomes_ready(server, is_sending ? POLLOUT : POLLIN, seconds)) disconnect();
  }
  return server >= 0;
}

// The payload follows the header in `outgoing`.
static void send_frame(char kind, size_t length) {
  *outgoing = kind;
  for (int at = 0; at < 4; at++) outgoing[1 + at] = length >> 8 * at;
  transfer(true, outgoing, HEADER + length, SILENCE_SECONDS);
}

// Half of the fields remain for what the server adds to a command.
static void add_field(const char *text) {
  size_t size = length_of(text) + 1;
  is_full |= outgoing_length + size > REQUEST_MAX || ++outgoing_fields > FIELDS_MAX / 2;
  if (is_full) return;
  put(outgoing + HEADER + outgoing_length, text);
  outgoing_length += size;
}

static void add_number(unsigned long number) {
  char digits[24];
  put_number(digits, number);
  add_field(digits);
}

static void send_fields(char kind) {
  send_frame(kind, outgoing_length);
  outgoing_length = outgoing_fields = 0;
}

// Returns the frame's kind, or 0. A NUL follows the payload in `incoming`.
static int receive_frame(size_t *length, long seconds) {
  unsigned char header[HEADER];
  if (!transfer(false, (char *)header, HEADER, seconds)) return 0;
  *length = header[1] | header[2] << 8 | header[3] << 16 | (size_t)header[4] << 24;
  if (*length > FRAME_MAX || !transfer(false, incoming, *length, seconds)) return 0;
  incoming[*length] = 0;
  return *header;
}
