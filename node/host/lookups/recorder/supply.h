// [SUPPLY-3] Holds back a call that needs the content of a stub, and requests it from the daemon.

// An append from another node may overwrite a request on NFS.
enum { REQUEST_AGAIN_SECONDS = 5 };

// Only one tracer of a task changes its stubs at a time.
static bool claim_stubs(void) {
  long fd = SYS(openat, own_fd, "record-filling", O_WRONLY | O_CREAT | O_EXCL, 0666);
  return fd >= 0 && !SYS(close, fd);
}

static void release_stubs(void) { SYS(unlinkat, own_fd, "record-filling"); }

// The task never sees an error that it would not get at its home.
static void stop_for_fault(Thread *thread, int error, const char *path) {
  probe_space();
  note_numbered(FAULTED, error, path);
  kill_task();
  answer(thread, -EIO);
}

// [MISS-10] Threads that wait together lose that time only once.
static void pause_for_supply(Thread *thread, const char *path) {
  enum { QUICK_PAUSES = 100, QUICK_PAUSE_NS = 3000000 };
  const struct timespec pause = {0, thread->supply_pauses++ < QUICK_PAUSES ? QUICK_PAUSE_NS : PAUSE_NS};
  __u64 now_ns = clock_ns(CLOCK_MONOTONIC), start_ns = shared->paused_until_ns, end_ns = now_ns + pause.tv_nsec;
  if (end_ns > start_ns) {
    ADD(shared->cost_ns, end_ns - (start_ns > now_ns ? start_ns : now_ns));
    shared->paused_until_ns = end_ns;
  }
  put(thread->awaited_stub, path);
  thread->awaited_stub_stack = thread->entry.words[STACK];
  long address = push(thread, &pause, sizeof pause);
  if (address) insert_call(thread, __NR_nanosleep, address, 0, 0);
}

// The `last` of a stub's fact is the second of its first request, and `next` that of its next one.
static void request_stub(Thread *thread, Fact *stub, const char *path) {
  static Path entry;
  __u32 now = clock_ns(CLOCK_MONOTONIC) / SECOND_NS + 1;
  if (!stub->stamp) {
    note_anywhere(WITHHELD, path);
    kill_task();
    return answer(thread, -EIO);
  }
  stub->last = stub->last ?: now;
  if (now - stub->last > stub->stamp) return stop_for_fault(thread, ETIMEDOUT, path);
  if (now < stub->next) return;
  stub->next = now + REQUEST_AGAIN_SECONDS;
  const char *rest = inside(path, top);
  char *end = rest ? put(entry, rest + 1) : put(put(entry, ".gridnode-roots"), path);
  int fd = SYS(openat, own_fd, "record-wanted", O_WRONLY | O_APPEND);
  SYS(write, fd, entry, end + 1 - entry);
  SYS(close, fd);
}

// The call is repeated afterward, and so finds out whether its file has arrived.
static void await_stub(Thread *thread, Fact *stub, const char *path) {
  if (stub->stamp && has_entry(own_fd, "record-supply") && claim_stubs()) {
    bool is_unpacked = unpack_supply();
    release_stubs();
    if (!is_unpacked) return stop_for_fault(thread, EIO, path);
    thread->supply_pauses = 0;
    return insert_call(thread, __NR_sched_yield, 0, 0, 0);
  }
  request_stub(thread, stub, path);
  if (thread->phase == RUNNING) pause_for_supply(thread, path);
}

static void await_file(Thread *thread, const Target *target) {
  static Path path;
  Fact *stub = thread->phase == RUNNING ? stub_of(target) : NULL;
  if (stub) await_stub(thread, stub, (put(path, as_seen(target->real)), path));
}

// Stubs are known by their paths, so all of them are filled before their directory moves.
static void await_moved(Thread *thread, const Target *moved) {
  static Path directory, first;
  struct stat status;
  Fact *awaited = NULL;
  await_file(thread, moved);
  put(directory, as_seen(moved->real));
  if (moved->error || !S_ISDIR(moved->status.st_mode) || has_mark(CREATED, directory)) return;
  for (const char *at = stub_list; at < stub_list_end && thread->phase == RUNNING; at += length_of(at) + 1) {
    const char *path = stub_path(read_stub(at, &(Fact){0}));
    Fact *stub = inside(path, directory) ? find_fact(hash_of(STUB, path)) : NULL;
    if (!stub || SYS(newfstatat, AT_FDCWD, path, &status, AT_SYMLINK_NOFOLLOW) || !has_stub_mode(&status)) continue;
    request_stub(thread, stub, path);
    if (!awaited) awaited = stub, put(first, path);
  }
  if (awaited && thread->phase == RUNNING) await_stub(thread, awaited, first);
}

// The kernel opens interpreters itself. See `note_execution`.
static void await_program(Thread *thread) {
  static Target program;
  static Path name;
  program = thread->target;
  for (int depth = 0; depth < 6; depth++) {
    await_file(thread, &program);
    if (thread->phase != RUNNING || program.error || !S_ISREG(program.status.st_mode) ||
        area_of(program.real) == SYSTEM || !read_interpreter(program.real, name) ||
        !resolve(&program, AT_FDCWD, name, true, EXECUTED))
      return;
  }
}

// A file that is truncated needs no content. The bit is cleared first, so that no content can follow.
static void empty_stub(Thread *thread) {
  static Path path;
  const Fact *stub = stub_of(&thread->target);
  if (!stub) return;
  // Whether the call succeeds then depends on the caller's privileges.
  if (!(stub->mode & S_IWUSR) || has_mount_flag(reachable(thread->target.real), MS_RDONLY))
    return await_file(thread, &thread->target);
  put(path, as_seen(thread->target.real));
  if (!claim_stubs()) {
    if (thread->supply_pauses < CLAIM_SECONDS_MAX * PAUSES_PER_SECOND) pause_for_supply(thread, path);
    else stop_for_fault(thread, ETIMEDOUT, path);
    return;
  }
  thread->has_emptied_stub = fill_stub(path, -1, 0);
  release_stubs();
  if (!thread->has_emptied_stub) stop_for_fault(thread, EIO, path);
}

// Returns whether the call has been replaced. Its paths have been resolved.
static bool holds_for_stubs(Thread *thread, const Call *call) {
  Action action = thread->action;
  long flags = thread->flags;
  if (action == OPEN && flags & (O_DIRECTORY | O_EXCL)) return false;
  if (action == OPEN ? flags & O_TRUNC && !(flags & O_PATH) : action == TRUNCATE && !ARGUMENT(thread->entry, 1))
    empty_stub(thread);
  else if (action == EXECUTE) await_program(thread);
  else if (action == LINK || action == RENAME) {
    if (thread->has_source) (action == LINK ? await_file : await_moved)(thread, &thread->source);
    if (action == RENAME && flags & RENAME_EXCHANGE) await_moved(thread, &thread->target);
  } else if (action == OPEN || (action >= TRUNCATE && action <= TOUCH) || call->traits & (OWNER | ATTRIBUTE))
    await_file(thread, &thread->target);
  if (thread->phase != RUNNING) return subjects[0].link = subjects[1].link = NULL, true;
  // The calls of a signal handler do not end a wait.
  if (thread->supply_pauses && thread->awaited_stub_stack == thread->entry.words[STACK]) thread->supply_pauses = 0;
  return false;
}
