// [OUTSIDE-1] Judges the peer of each connection and datagram before the kernel sees the call.
//
// Invariant: no call reaches an outside peer before the record has it, and only if the job has the network.

enum { REMEMBERED_PEERS = 4096, MESSAGES_MAX = 1024 };
// The owner's agent may be restarting, or checking many tasks.
enum { GATE_SECONDS = 900 };

// The outside peers of connected datagram sockets. The `inode` of a socket's fact counts from 1.
static struct {
  __u32 count;
  Peer all[REMEMBERED_PEERS], awaited;
} *destinations;

static bool is_datagram_socket(int fd) {
  const char *protocol = protocol_of(fd);
  return *protocol && !starts_with_any(protocol, "TCP TCPv6 MPTCP MPTCPv6 SCTP SCTPv6 UNIX-STREAM NETLINK ");
}

static __u64 key_of_socket(int fd) {
  static Path name;
  read_link(proc_path(caller, "fd/", fd), name);
  return hash_of(0, name);
}

// Returns NULL unless the descriptor is a datagram socket with an outside peer.
static const Peer *destination_of(int fd) {
  const Fact *fact = find_fact(key_of_socket(fd));
  return fact && fact->inode ? &destinations->all[fact->inode % REMEMBERED_PEERS] : NULL;
}

static void note_peer(Kind kind, const Peer *peer) {
  char text[sizeof peer->host + 16], *end = put(text, "/");
  bool has_colon = false;
  for (const char *at = peer->host; *at; at++) has_colon |= peer->port && *at == ':';
  end = put(put(put(end, has_colon ? "[" : ""), peer->host), has_colon ? "]" : "");
  if (peer->port) put_number(put(end, ":"), peer->port);
  if (kind == FAULTED) note_numbered(kind, ETIMEDOUT, text);
  else note_anywhere(kind, text);
}

// The scheduler's commands reach its daemons on any machine, and so do the programs that they start.
static bool is_of_scheduler(void) {
  for (int tid = caller; tid > 1 && senders->pids[tid % PIDS_MAX] & IS_OWN; tid = parent_of(tid))
    if (senders->pids[number_of(status_field(tid, "\nTgid:\t")) % PIDS_MAX] & IS_OF_SCHEDULER) return true;
  return false;
}

// Without its peer, the task would only compute a wrong result.
static int block(const Peer *peer) {
  note_peer(BLOCKED, peer);
  kill_task();
  return ENETUNREACH;
}

// Returns the error of the call, or 0 if it may proceed or the thread must wait. Only the first peer
// has a line, because a crawler would fill the record.
static int use_outside(Thread *thread, const Peer *peer) {
  static const struct timespec pause = {0, 200000000};
  static __u64 deadline_ns;
  if (network == OFFLINE) return ENETUNREACH;
  if (network == UNDECLARED) return block(peer);
  if (has_network()) {
    if (mark(CONNECTED, "")) note_peer(CONNECTED, peer);
    return 0;
  }
  if (mark(CONNECTING, "")) {
    destinations->awaited = *peer;
    note_peer(CONNECTING, peer);
    // This sends the line to an NFS server.
    verify_log();
    create_marker("record-waiting");
  }
  // NFS caches negative lookups until the directory is opened again.
  SYS(close, SYS(openat, own_fd, ".", O_RDONLY));
  deadline_ns = deadline_ns ?: clock_ns(CLOCK_MONOTONIC) + GATE_SECONDS * SECOND_NS;
  if (clock_ns(CLOCK_MONOTONIC) > deadline_ns) return block(peer);
  long address = push(thread, &pause, sizeof pause);
  if (address) insert_call(thread, __NR_nanosleep, address, 0, 0);
  return 0;
}

// The command has exited. A program whose own timeout has ended its wait lacks the peer's answer.
static void note_abandoned_wait(void) {
  if (has_mark(CONNECTING, "") && !has_mark(CONNECTED, "")) note_peer(FAULTED, &destinations->awaited);
}

// Returns false if the call does not reach the kernel now. `data` is the first piece of a datagram.
static bool admit(Thread *thread, Peer peer, Place place, struct iovec data) {
  static char name[512];
  if (place == OWN || is_of_scheduler()) return true;
  if (peer.port == DNS_PORT && read_question((long)data.iov_base, data.iov_len, name)) {
    if (is_name_of_node(name)) return true;
    name[sizeof peer.host - 1] = peer.port = 0;
    put(peer.host, name);
  }
  // [PORT-4] The task's owner has opened this port in it.
  put_number(put(name, "record-forwarded."), peer.port);
  if (place == OF_NODE && has_entry(own_fd, name)) return note_peer(FORWARDED, &peer), true;
  // At the job's home, the node's other sockets are those of a plain run.
  bool is_refused = place == OF_NODE && !is_at_home;
  if (is_refused) note_peer(UNANSWERED, &peer);
  int error = is_refused ? ECONNREFUSED : use_outside(thread, &peer);
  if (error) answer(thread, -error);
  return thread->phase != SUBSTITUTED && thread->phase != INSERTED;
}

// The record is incomplete if the caller has protected its memory, and its peer may be any.
static bool read_peer(long address, __u32 size, Peer *peer) {
  Address given = {0};
  if (size >= sizeof given) size = sizeof given - 2;
  if (read_argument(address, &given, size)) return peer_of(&given, size, peer);
  *peer = (Peer){"an unknown address", 0};
  return read_memory(caller, address, &given, size) == -EPERM;
}

static bool admit_message(Thread *thread, long address, __u32 size, struct iovec data) {
  int fd = ARGUMENT(thread->entry, 0);
  Peer peer;
  if (address && size)
    return !read_peer(address, size, &peer) || admit(thread, peer, place_of(&peer, is_datagram_socket(fd)), data);
  const Peer *destination = destination_of(fd);
  return !destination || admit(thread, *destination, OUTSIDE, data);
}

static void enter_messages(Thread *thread, long first, unsigned count) {
  static Path name;
  struct { long address; __u32 size; long pieces, piece_count, control[3]; } message;
  // sendmmsg has a length after each message.
  for (unsigned at = 0; at < count && at < MESSAGES_MAX; at++) {
    struct iovec data = {0};
    if (!read_argument(first + at * (sizeof message + sizeof(long)), &message, sizeof message))
      // An address that cannot be read is judged as such.
      message = (typeof(message)){.address = first, .size = sizeof(Address)};
    if (message.piece_count) read_argument(message.pieces, &data, sizeof data);
    if (message.address && read_socket_name(message.address, message.size, name) &&
        resolve(&thread->target, AT_FDCWD, name, true, EXAMINED))
      note_lookup(EXAMINED, &thread->target);
    if (!admit_message(thread, message.address, message.size, data)) return;
  }
}

// A socket that cannot be watched may send at any time.
static bool is_watched(Thread *thread, Reach reach, int fd) {
  WatchOutcome outcome = watch_descriptor(thread, reach, fd);
  if (outcome == CANNOT_WATCH) return admit(thread, (Peer){"an unknown address", 0}, OUTSIDE, (struct iovec){0});
  return outcome == IS_WATCHED;
}

// A guest's network namespace has no route. The socket keeps its destination for `admit_message`.
static void connect_to_loopback(Thread *thread) {
  enum { IPV4_BYTES = 16, IPV6_BYTES = 28 };
  __u8 address[IPV6_BYTES] = {0};
  read_argument(ARGUMENT(thread->entry, 1), address, 4);
  if (*address == AF_INET) address[4] = 127, address[7] = 1;
  else address[23] = 1;
  long pushed = push(thread, address, *address == AF_INET ? IPV4_BYTES : IPV6_BYTES);
  if (!pushed) return;
  Registers registers = thread->entry;
  ARGUMENT(registers, 1) = pushed;
  ARGUMENT(registers, 2) = *address == AF_INET ? IPV4_BYTES : IPV6_BYTES;
  set_registers(thread->tid, registers);
  thread->is_redirected = true;
}

// Connecting a datagram socket sends nothing. Programs do it to learn their own address.
static void enter_connect(Thread *thread, int fd) {
  Peer peer;
  bool has_peer = read_peer(ARGUMENT(thread->entry, 1), ARGUMENT(thread->entry, 2), &peer);
  bool is_datagram = is_datagram_socket(fd);
  Place place = has_peer ? place_of(&peer, is_datagram) : OWN;
  Fact *fact = find_fact(key_of_socket(fd));
  if (fact) fact->inode = 0;
  if (!is_datagram || place != OUTSIDE) admit(thread, peer, place, (struct iovec){0});
  else if (!is_of_scheduler() && is_watched(thread, WRITING, fd) && (fact = fact_of(key_of_socket(fd)))) {
    fact->inode = ADD(destinations->count, 1);
    destinations->all[fact->inode % REMEMBERED_PEERS] = peer;
    observe_exit(thread);
    if (thread->lacks_route) connect_to_loopback(thread);
  }
}

// The number of a new socket is known only at the call's exit. The thread then enters the call again to
// get its filter, and that call returns the same socket.
static void enter_socket(Thread *thread) {
  enum { TYPE_BITS = 0xf, SOCK_SEQPACKET = 5 };
  int type = ARGUMENT(thread->entry, 1) & TYPE_BITS;
  if (type == SOCK_STREAM || type == SOCK_SEQPACKET || (int)ARGUMENT(thread->entry, 0) == AF_NETLINK) return;
  thread->watch = current_watch() - watches->all;
  if (thread->socket_stack != thread->entry.words[STACK]) observe_exit(thread);
  else if (is_watched(thread, ADDRESSED, thread->socket)) {
    thread->socket_stack = 0;
    skip_call(caller, thread->entry, thread->socket);
  }
}

static void enter_duplicate(Thread *thread, int fd) {
  if (is_datagram_socket(fd)) is_watched(thread, destination_of(fd) ? WRITING : ADDRESSED, ANY_DESCRIPTOR);
}

// Follows `enter_linked`.
static void enter_network(Thread *thread, const Call *call) {
  long first = ARGUMENT(thread->entry, 0), second = ARGUMENT(thread->entry, 1), third = ARGUMENT(thread->entry, 2);
  struct iovec data = {(void *)second, third};
  Address address = {0};
  if (thread->phase == SUBSTITUTED || thread->phase == INSERTED) return;
  if (call->number == NR_socket) enter_socket(thread);
  else if (call->number == NR_connect) enter_connect(thread, first);
  else if (call->number == NR_listen) observe_exit(thread);
  else if (call->number == NR_bind) {
    if (read_argument(second, &address, (__u32)third > 2 ? 3 : 2) && address.family == AF_UNIX && !*address.local.name)
      observe_exit(thread);
  } else if (call->number == NR_sendto)
    admit_message(thread, ARGUMENT(thread->entry, 4), ARGUMENT(thread->entry, 5), data);
  else if (call->number == NR_sendmsg || call->number == NR_sendmmsg)
    enter_messages(thread, second, call->number == NR_sendmsg ? 1 : third);
  else if (call->traits & IF_CONNECTED)
    admit_message(thread, 0, 0, call->number == NR_write ? data : (struct iovec){0});
  else if (is_duplication(call, &thread->entry)) enter_duplicate(thread, first);
}

// Precedes `exit_call`.
static void exit_network(Thread *thread, long result) {
  int number = thread->entry.words[NUMBER], fd = ARGUMENT(thread->entry, 0);
  const Peer *peer;
  if (thread->phase != OBSERVED) return;
  if (number == NR_socket && result >= 0 && !covers(&watches->all[thread->watch], ADDRESSED, result)) {
    thread->socket = result;
    thread->socket_stack = thread->entry.words[STACK];
    thread->phase = INSERTED;
  } else if ((number == NR_listen || number == NR_bind) && !result) announce_socket(fd);
  else if (number == NR_connect && network == UNDECLARED && (peer = destination_of(fd))) {
    thread->lacks_route = result == -ENETUNREACH && !thread->is_redirected;
    if (thread->lacks_route) thread->phase = INSERTED;
    // No datagram will show whether the task needed the peer.
    else if (result < 0) block(peer);
  }
}
