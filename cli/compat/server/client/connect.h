// Connects to the caller's server, and starts it if necessary. The client creates the listening
// socket, so that concurrent clients start one server and wait for it.

enum { SERVERS_MAX = 3, BACKLOG = 128, RESTART_SECONDS = 60, LOCK_TRIES = 50 };
enum { LISTENER_FD = 3, SLOT_FD = 4 };

// How long to wait for the server before running the command without it.
static long turn_seconds = 2;
static struct sockaddr_un address = {.sun_family = AF_LOCAL};

static long new_socket(void) { return SYS(socket, AF_LOCAL, SOCK_STREAM | O_CLOEXEC | O_NONBLOCK); }

static long try_connect(void) {
  if ((server = new_socket()) < 0) return server;
  struct { int pid; unsigned user, group; } peer;
  long error = SYS(connect, server, &address, sizeof address);
  if (!error) error = SYS(getsockopt, server, SOCKET_LEVEL, PEER_CREDENTIALS, &peer, &(int){sizeof peer});
  if (!error && peer.user != SYS(geteuid, 0)) error = -EPERM;
  if (error) disconnect();
  return error;
}

// Returns the user's private directory on this machine, and stores the socket's path in it.
static long open_directory(void) {
  const char *parent = variable("XDG_RUNTIME_DIR=");
  struct stat status;
  unsigned user = SYS(geteuid, 0);
  // After `su`, the variable may name the directory of another user.
  if (*parent != '/' || SYS(newfstatat, AT_FDCWD, parent, &status, 0) || status.st_uid != user) parent = "/tmp";
  static Path path;
  if (length_of(parent) > PATH_MAX) return -1;
  char *end = put_number(put(put(path, parent), "/gridnode-commands-"), user);
  if (end - path + 18 > UNIX_PATH_MAX) return -1;
  SYS(mkdirat, AT_FDCWD, path, 0700);
  long directory = SYS(openat, AT_FDCWD, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (directory < 0 || SYS(fstat, directory, &status)) return -1;
  if (status.st_uid != user || (status.st_mode & 0777) != 0700) return -1;
  end = put(put(address.sun_path, path), "/");
  for (int shift = 60; shift >= 0; shift -= 4) *end++ = "0123456789abcdef"[identity >> shift & 15];
  return directory;
}

// A server sets the time of its log at each command. The time 0 asks it to exit once it is idle.
static void request_slot(int directory) {
  char log[] = "0/log", oldest = 0;
  unsigned long earliest = -1;
  for (; *log < '0' + SERVERS_MAX; ++*log) {
    struct stat status;
    if (SYS(newfstatat, directory, log, &status, 0)) continue;
    unsigned long used = status.st_mtime * 1000000000UL + status.st_mtime_nsec;
    if (used < earliest) earliest = used, oldest = *log;
  }
  if ((*log = oldest)) SYS(utimensat, directory, log, ((struct timespec[2]){{0, UTIME_OMIT}, {0, 0}}), 0);
}

// Each server holds the lock of one subdirectory, which contains its log.
static long take_slot(int directory) {
  for (char name[] = "0"; *name < '0' + SERVERS_MAX; ++*name) {
    SYS(mkdirat, directory, name, 0700);
    long slot = SYS(openat, directory, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (slot >= 0 && !SYS(flock, slot, LOCK_EX | LOCK_NB)) return slot;
    SYS(close, slot);
  }
  request_slot(directory);
  return -1;
}

static bool close_descriptors_above(int last) {
  long listing = SYS(openat, AT_FDCWD, "/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC), length;
  static long entries[512];
  while ((length = SYS(getdents64, listing, entries, sizeof entries)) > 0) {
    for (long at = 0; at < length;) {
      DirectoryEntry *entry = (DirectoryEntry *)((char *)entries + at);
      long fd = number_of(entry->name);
      if (fd > last && fd != listing) SYS(close, fd);
      at += entry->size;
    }
  }
  return length == 0;
}

// The server keeps nothing of the caller open: no terminal, pipe, lock or directory.
static __attribute__((noreturn)) void become_server(int listener, int slot) {
  long null = SYS(openat, AT_FDCWD, "/dev/null", O_RDWR);
  long log = SYS(openat, slot, "log", O_WRONLY | O_CREAT | O_TRUNC | O_APPEND, 0600);
  long kept[] = {null, null, log, [LISTENER_FD] = listener, [SLOT_FD] = slot};
  for (size_t fd = 0; fd < COUNT(kept); fd++) kept[fd] = SYS(fcntl, kept[fd], F_DUPFD, COUNT(kept));
  for (size_t fd = 0; fd < COUNT(kept); fd++)
    if (SYS(dup3, kept[fd], fd, 0) < 0) quit(1);
  if (!close_descriptors_above(SLOT_FD) || SYS(chdir, "/")) quit(1);
  SYS(rt_sigprocmask, SIG_SETMASK, &(unsigned long){0}, 0, sizeof(long));
  char *command[] = {words[LAUNCHER], "compat", "--serve", VERSION, words[SITE], address.sun_path, NULL};
  SYS(execve, *command, command, environment);
  quit(1);
}

// Only a server that has failed leaves its socket behind, and the next one may fail too.
static bool has_failed_recently(void) {
  struct stat status;
  struct timespec now;
  if (SYS(newfstatat, AT_FDCWD, address.sun_path, &status, 0) || SYS(clock_gettime, CLOCK_REALTIME, &now)) return false;
  return (unsigned long)(now.tv_sec - status.st_mtime) < RESTART_SECONDS;
}

static bool start_server(int directory) {
  long slot = has_failed_recently() ? -1 : take_slot(directory);
  if (slot < 0) return false;
  SYS(unlinkat, AT_FDCWD, address.sun_path, 0);
  long listener = new_socket();
  bool is_listening = !SYS(bind, listener, &address, sizeof address) && !SYS(listen, listener, BACKLOG);
  // The second fork leaves the caller without a child to wait for.
  long child = is_listening ? SYS(clone, SIGCHLD) : -1;
  if (child == 0 && (SYS(setsid, 0) < 0 || SYS(clone, SIGCHLD))) quit(0);
  if (child == 0) become_server(listener, slot);
  if (child > 0) SYS(wait4, child, 0, 0, 0);
  SYS(close, listener);
  SYS(close, slot);
  // The command's own process would take as long to start.
  turn_seconds = 30;
  return child > 0;
}

static bool is_absent(long error) { return error == -ENOENT || error == -ECONNREFUSED; }

static bool connect_server(void) {
  long directory = complete_identity() ? open_directory() : -1;
  if (directory < 0) return false;
  long error = try_connect();
  for (int tries = 0; is_absent(error) && tries < LOCK_TRIES; tries++) {
    if (SYS(flock, directory, LOCK_EX | LOCK_NB)) {
      SYS(nanosleep, &((struct timespec){0, 4000000}));
      continue;
    }
    error = try_connect();
    if (is_absent(error) && start_server(directory)) error = try_connect();
    SYS(flock, directory, LOCK_UN);
    break;
  }
  return !error;
}
