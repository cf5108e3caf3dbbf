// [OUTSIDE-1] Makes the C library ask DNS itself for the name of a host, so that the query is judged.
//
// Otherwise a service at a Unix socket, such as nscd, sssd or systemd-resolved, could ask for it. The same
// sockets serve users and groups, and so they remain open.

static const char services_path[] = "/etc/nsswitch.conf", cache_path[] = "/var/run/nscd/socket";
static char services[1 << 16];

static bool is_blank(char letter) { return letter == ' ' || letter == '\t'; }

// Reads the caller's list of services. Returns where `dns` must be inserted, or NULL if it has its turn.
static const char *place_for_dns(void) {
  read_start(AT_FDCWD, proc_path(caller, "root/etc/nsswitch.conf", -1), services, sizeof services);
  for (const char *at = services, *word; *at;) {
    while (is_blank(*at)) at++;
    for (word = after(at, "hosts:"); word;) {
      while (is_blank(*word)) word++;
      // These two services ask nobody.
      const char *end = after(word, "files") ?: after(word, "myhostname");
      if (!end) return after(word, "dns") ? NULL : word;
      word = end;
    }
    while (*at && *at++ != '\n') continue;
  }
  return NULL;
}

static bool opens_services(const Thread *thread, const Call *call) {
  static Path name;
  return call->action == OPEN && thread->flags == (O_RDONLY | O_CLOEXEC) && equals(thread->target.given, services_path) &&
         read_name(ARGUMENT(thread->entry, call->path - 1), name) && *name && place_for_dns();
}

// Follows `enter_network`.
static void enter_resolver(Thread *thread, const Call *call) {
  enum { MEMORY_FILE_CLOEXEC = 1 };
  bool is_cache = call->number == NR_connect && equals(thread->target.given, cache_path) && !thread->target.error;
  if (network == OPEN_NETWORK || thread->phase != RUNNING || !(is_cache || opens_services(thread, call)) || is_of_scheduler())
    return;
  if (is_cache) thread->cache_socket = ARGUMENT(thread->entry, 0);
  else substitute(thread, 0, __NR_memfd_create, ARGUMENT(thread->entry, call->path - 1), MEMORY_FILE_CLOEXEC);
  thread->sequel = is_cache ? BEFORE_REQUEST : SERVICES_EXIT;
}

// The thread has got an empty file in place of the list.
static void write_services(Thread *thread) {
  static char text[sizeof services + 16];
  Registers registers;
  thread->sequel = NO_SEQUEL;
  if (get_registers(thread->tid, &registers) || (thread->result = registers.words[RESULT]) < 0) return;
  set_caller(thread->tid);
  const char *rest = place_for_dns();
  char *end = put(text, services);
  if (rest) end = put(put(text + (rest - services), " files dns "), rest);
  long fd = SYS(openat, AT_FDCWD, proc_path(caller, "fd/", thread->result), O_WRONLY);
  if (SYS(write, fd, text, end - text) != end - text && fd != -ENOENT) set_incomplete();
  SYS(close, fd);
}

// The thread enters a call after it has connected to nscd. If its request fails, the library does without.
static void judge_request(Thread *thread) {
  // These requests are for a host by name or address, for the shared cache of hosts, and for getaddrinfo.
  enum { HOST_REQUESTS = 0xf << 4 | 3 << 13 };
  struct { __u32 version, type; } request;
  thread->sequel = BEFORE_REQUEST;
  if (get_registers(thread->tid, &thread->entry) || (int)ARGUMENT(thread->entry, 0) != thread->cache_socket) return;
  thread->sequel = NO_SEQUEL;
  if (thread->entry.words[NUMBER] == NR_sendto &&
      read_memory(thread->tid, ARGUMENT(thread->entry, 1), &request, sizeof request) == sizeof request &&
      request.type < 32 && HOST_REQUESTS >> request.type & 1)
    answer(thread, -ECONNRESET);
}
