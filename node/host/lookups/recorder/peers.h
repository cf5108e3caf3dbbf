// [OUTSIDE-1] Decides whether a socket address is the task's own, another one of its nodes, or outside.
//
// The tracers of all steps and nodes announce their addresses and listening sockets as empty files in
// `.gridnode/record-peers`. A file exists before the call that it announces returns.

enum { AF_UNSPEC = 0, AF_INET = 2, AF_INET6 = 10, AF_NETLINK = 16, SOCK_STREAM = 1, SOCK_DGRAM = 2, DNS_PORT = 53 };

typedef enum { OWN, OF_NODE, OUTSIDE } Place;

typedef union {
  __u16 family;
  struct { __u16 family; __u8 port[2], address[4]; } v4;
  struct { __u16 family; __u8 port[2], flow[4], address[16]; } v6;
  struct { __u16 family; char name[SOCKET_PATH_MAX + 1]; } local;
} Address;

typedef struct {
  // An IP address, or `@` and the name of an abstract socket.
  char host[SOCKET_PATH_MAX + 2];
  __u16 port;
} Peer;

static char **environment;
static int peers_fd = -1;

static char *put_hex(char *to, unsigned long number) {
  if (number > 15) to = put_hex(to, number / 16);
  return put(to, (char[]){"0123456789abcdef"[number % 16], 0});
}

static unsigned long hex_of(const char *text, int digits) {
  unsigned long number = 0;
  for (; digits-- && *text; text++) number = number * 16 + (*text <= '9' ? *text - '0' : (*text | ' ') - 'a' + 10);
  return number;
}

static void put_v4(char *to, const __u8 *bytes) {
  for (int at = 0; at < 4; at++) to = put_number(put(to, at ? "." : ""), bytes[at]);
}

static void put_v6(char *to, const __u8 *bytes) {
  int zeros = 0;
  while (zeros < 15 && !bytes[zeros]) zeros++;
  if (zeros == 10 && (bytes[10] & bytes[11]) == 0xff) put_v4(to, bytes + 12);
  else if (zeros == 15) put_hex(put(to, "::"), bytes[15]);
  else
    for (int at = 0; at < 16; at += 2) to = put_hex(put(to, at ? ":" : ""), bytes[at] << 8 | bytes[at + 1]);
}

// Returns false for an address that has no peer on a network: a path, the kernel, or none.
static bool peer_of(const Address *address, __u32 size, Peer *peer) {
  peer->port = address->v4.port[0] << 8 | address->v4.port[1];
  if (address->family == AF_INET) put_v4(peer->host, address->v4.address);
  else if (address->family == AF_INET6) put_v6(peer->host, address->v6.address);
  else if (address->family == AF_UNIX && size > 2 && !*address->local.name) {
    // /proc/net/unix has the same form.
    for (__u32 at = 0; at < size - 2; at++) peer->host[at] = address->local.name[at] ?: '@';
    peer->host[size - 2] = peer->port = 0;
  } else if (address->family == AF_UNIX || address->family == AF_NETLINK || address->family == AF_UNSPEC) return false;
  else put_number(put(peer->host, "family "), address->family);
  return true;
}

static const char *announcement(const char *kind, const char *name, int number) {
  static char entry[64];
  put_hex(put(put(entry, kind), "."), hash_of(number, name));
  return entry;
}

static bool is_announced(const char *entry) {
  if (has_mark(ANNOUNCED, entry)) return true;
  return has_entry(peers_fd, entry) && (mark(ANNOUNCED, entry), true);
}

static void announce(const char *entry) {
  if (has_mark(ANNOUNCED, entry)) return;
  long fd = SYS(openat, peers_fd, entry, O_WRONLY | O_CREAT, 0666);
  if (fd < 0) set_incomplete();
  else mark(ANNOUNCED, entry);
  SYS(close, fd);
}

static void announce_addresses(void) {
  enum { SIOCGIFCONF = 0x8912 };
  static struct { char name[16]; __u8 address[24]; } interfaces[256];
  static char text[1 << 16];
  struct { long size; void *all; } list = {sizeof interfaces, interfaces};
  char host[64];
  int fd = SYS(socket, AF_INET, SOCK_DGRAM);
  if (SYS(ioctl, fd, SIOCGIFCONF, &list)) list.size = 0;
  SYS(close, fd);
  for (size_t at = 0; at < list.size / sizeof *interfaces; at++) {
    put_v4(host, interfaces[at].address + 4);
    announce(announcement("address", host, 0));
  }
  read_all("/proc/net/if_inet6", text, sizeof text);
  for (const char *at = text; *at;) {
    __u8 bytes[16];
    for (int byte = 0; byte < 16; byte++) bytes[byte] = hex_of(at + 2 * byte, 2);
    put_v6(host, bytes);
    announce(announcement("address", host, 0));
    while (*at && *at++ != '\n') continue;
  }
}

// Most tasks use no socket, and then create no file.
static void announce_node(void) {
  struct new_utsname system;
  if (peers_fd >= 0) return;
  SYS(mkdirat, own_fd, "record-peers", 0777);
  peers_fd = SYS(openat, own_fd, "record-peers", O_RDONLY | O_DIRECTORY);
  SYS(uname, &system);
  if (is_announced(announcement("node", system.nodename, 0))) return;
  announce_addresses();
  announce(announcement("node", system.nodename, 0));
}

// Returns the name of the protocol, such as `TCPv6`, or "" unless the caller's descriptor is a socket.
static const char *protocol_of(int fd) {
  static char name[32];
  long size = SYS(getxattr, proc_path(caller, "fd/", fd), "system.sockprotoname", name, sizeof name - 1);
  name[size < 0 ? 0 : size] = 0;
  return name;
}

static const char *next_word(const char *at) {
  while (*at && *at != ' ' && *at != '\n') at++;
  while (*at == ' ') at++;
  return at;
}

// Returns the line about a socket in a table of /proc/net, or NULL. Listening sockets come first.
static const char *line_of_socket(const char *table, int inode_column, long inode) {
  static char text[1 << 14];
  char *found = NULL;
  long fd = SYS(openat, AT_FDCWD, proc_path(caller, table, -1), O_RDONLY);
  // The kernel returns whole lines.
  for (long size; !found && (size = SYS(read, fd, text, sizeof text - 1)) > 0;) {
    text[size] = 0;
    for (char *line = text, *end; !found && *line; line = end) {
      for (end = line; *end && *end != '\n';) end++;
      if (*end) *end++ = 0;
      while (*line == ' ') line++;
      const char *word = line;
      for (int column = 0; column < inode_column; column++) word = next_word(word);
      if (number_of(word) == inode) found = line;
    }
  }
  SYS(close, fd);
  return found;
}

// The kernel may have chosen the port or the name.
static void announce_socket(int fd) {
  struct stat status;
  const char *protocol = protocol_of(fd), *word;
  if (SYS(newfstatat, AT_FDCWD, proc_path(caller, "fd/", fd), &status)) return;
  announce_node();
  if (after(protocol, "UNIX") && (word = line_of_socket("net/unix", 6, status.st_ino))) {
    for (int column = 0; column < 7; column++) word = next_word(word);
    if (*word == '@') announce(announcement("socket", word, 0));
  } else if (after(protocol, "TCP") &&
             (word = line_of_socket(protocol[3] ? "net/tcp6" : "net/tcp", 9, status.st_ino)))
    announce(announcement("socket", "", hex_of(next_word(next_word(word)) - sizeof "0000", 4)));
}

// A scheduler tells the processes of a step where its PMIx server or its node's daemon listens.
static bool is_port_of_scheduler(int port) {
  for (char **one = environment; *one; one++) {
    if (!after(*one, "PMIX_SERVER_URI") && !after(*one, "PBS_MOMPORT=")) continue;
    const char *digits = *one + length_of(*one);
    while (digits[-1] >= '0' && digits[-1] <= '9') digits--;
    if (number_of(digits) == port) return true;
  }
  return false;
}

static bool has_same_network(void) {
  static Path own, name;
  if (!*own) read_link("/proc/self/ns/net", own);
  return read_link(proc_path(caller, "ns/net", -1), name) < 0 || equals(name, own);
}

// A socket that sends a datagram gets its port only then, too late for an announcement.
static Place place_of(const Peer *peer, bool is_datagram) {
  // The task has created that network, and any process that connects it to another is traced too.
  if (!has_same_network()) return OWN;
  announce_node();
  const char *host = peer->host;
  if (*host == '@') return is_announced(announcement("socket", host, 0)) ? OWN : OF_NODE;
  bool is_of_node = after(host, "127.") || starts_with_any(host, "0.0.0.0 ::0 ::1 ") ||
                    is_announced(announcement("address", host, 0));
  // A resolver on the node forwards its queries.
  if (!is_of_node || peer->port == DNS_PORT) return OUTSIDE;
  bool is_own = is_datagram || is_port_of_scheduler(peer->port) || is_announced(announcement("socket", "", peer->port));
  return is_own ? OWN : OF_NODE;
}

// Reads the name in a DNS query, in lower case. Returns false if the bytes are no query.
static bool read_question(long address, unsigned long size, char *name) {
  enum { HEADER_BYTES = 12, LABEL_MAX = 63 };
  __u8 query[HEADER_BYTES + 256] = {0};
  if (size <= HEADER_BYTES || !read_argument(address, query, size < sizeof query ? size : sizeof query - 1)) return false;
  char *end = name;
  for (size_t at = HEADER_BYTES; query[at];) {
    size_t length = query[at++];
    if (length > LABEL_MAX || at + length >= sizeof query) return false;
    if (end > name) *end++ = '.';
    for (; length--; at++) *end++ = query[at] >= 'A' && query[at] <= 'Z' ? query[at] | ' ' : query[at];
  }
  *end = 0;
  return end > name;
}

static bool has_same_first_label(const char *name, const char *node) {
  for (; *name && *name != '.'; name++, node++)
    if (*name != (*node >= 'A' && *node <= 'Z' ? *node | ' ' : *node)) return false;
  return !*node || *node == '.' || *node == ' ';
}

// Only the host's resolver knows the names of the task's nodes, in whichever domain it searches.
static bool is_name_of_node(const char *name) {
  static char text[1 << 20];
  struct new_utsname system;
  size_t length = length_of(name);
  SYS(uname, &system);
  if (has_same_first_label(name, system.nodename) || (length > 5 && equals(name + length - 5, ".arpa"))) return true;
  read_start(own_fd, "hosts", text, sizeof text);
  for (const char *at = text; *at;) {
    if (has_same_first_label(name, at)) return true;
    while (*at && *at++ != '\n') continue;
  }
  return false;
}
