// Makes a call on a linked input behave as on a private file. See ../README.md.
//
// Invariant: no call that would change the shared inode reaches the kernel.

static void observe_exit(Thread *thread) {
  if (thread->phase == RUNNING) thread->phase = OBSERVED;
}

static void answer(Thread *thread, long result) { substitute(thread, result, __NR_getpid, 0, 0); }

static void refuse(Thread *thread, const char *reason) {
  set_conflict(reason);
  answer(thread, -EIO);
}

// The thread then repeats its own call.
static void insert_call(Thread *thread, int number, long first, long second, long third) {
  replace_call(thread->tid, thread->entry, number, first, second, third);
  thread->phase = INSERTED;
}

static void replace_argument(Thread *thread, int index, long value) {
  Registers registers = thread->entry;
  ARGUMENT(registers, index) = value;
  set_registers(thread->tid, registers);
  thread->linked.has_other_argument = true;
  observe_exit(thread);
}

static long stack_address(const Thread *thread, long size) {
  return (thread->entry.words[STACK] - RED_ZONE_BYTES - size) & ~15l;
}

// Copies bytes below the thread's stack pointer. Returns their address, or 0 if the call is replaced.
static long push(Thread *thread, const void *bytes, long size) {
  long address = stack_address(thread, size < 16 ? 16 : size);
  long written = size > PUSHED_BYTES_MAX ? -E2BIG : write_memory(caller, address, bytes, size);
  if (written == size) return address;
  // Only the thread's own access extends its stack.
  if (written == -EFAULT) insert_call(thread, __NR_clock_gettime, CLOCK_MONOTONIC, address, 0);
  else if (written != -ESRCH) refuse(thread, "a process could not be traced\n");
  return 0;
}

// The thread sleeps instead of the tracer, which the awaited process may need.
static void retry(Thread *thread, const Subject *subject, CopyOutcome outcome) {
  long address;
  if (!may_retry(subject->link, subject->path, outcome, thread->attempts++)) answer(thread, -EIO);
  else if ((address = push(thread, &pause_time, sizeof pause_time)))
    insert_call(thread, __NR_nanosleep, address, 0, 0);
}

// Lets the process add `program` to its filters.
static void insert_filter(Thread *thread) {
  struct { struct sock_fprog header; struct sock_filter code[COUNT(program)]; } filter;
  long size = sizeof filter.header + program_size * sizeof *program;
  filter.header.len = program_size;
  filter.header.filter = (void *)(stack_address(thread, size) + sizeof filter.header);
  memcpy(filter.code, program, size - sizeof filter.header);
  long address = push(thread, &filter, size);
  long flags = SECCOMP_FILTER_FLAG_TSYNC | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
  if (address) insert_call(thread, __NR_seccomp, SECCOMP_SET_MODE_FILTER, flags, address);
}

// [PRIVATE-3] Returns whether the process already stops at calls on descriptors.
static bool trace_descriptors(Thread *thread) {
  unsigned long data = 0;
  SYS(ptrace, PTRACE_GETEVENTMSG, caller, 0, &data);
  if (data == DESCRIPTOR_FILTER) return true;
  build_descriptor_filter();
  insert_filter(thread);
  return false;
}

// Returns the task's user or group id in the caller's user namespace.
static __u32 callers_id(bool is_group) {
  static Path own, text;
  __u32 id = is_group ? SYS(getegid, 0) : SYS(geteuid, 0), range[3];
  if (!*own) read_link("/proc/self/ns/user", own);
  read_link(proc_path(caller, "ns/user", -1), text);
  if (equals(own, text)) return id;
  read_start(AT_FDCWD, proc_path(caller, is_group ? "gid_map" : "uid_map", -1), text, sizeof text);
  for (const char *at = text; at && *at;) {
    for (int field = 0; field < 3; field++) {
      while (at && *at == ' ') at++;
      range[field] = take_number(&at, 10, field < 2 ? ' ' : '\n');
    }
    if (id - range[1] < range[2]) return range[0] + id - range[1];
  }
  return OVERFLOW_ID;
}

static bool may_write(const Link *link) {
  struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, caller};
  struct __user_cap_data_struct sets[2];
  return link->mode & S_IWUSR || (!SYS(capget, &header, sets) && sets->effective >> CAP_DAC_OVERRIDE & 1);
}

static bool is_read_only(const Subject *subject) { return has_mount_flag(subject->path, MS_RDONLY); }

// [PRIVATE-4] Returns false if the thread must wait for a copy.
static bool use_link(Thread *thread, const Subject *subject) {
  if (!subject->link) return true;
  // A thread that waits sets no further marks, which would delay the writer.
  bool is_claimed = thread->attempts && has_entry(links_fd, claim_of(subject->link));
  if (!is_claimed) {
    hold_link(thread->linked.held[subject - subjects] = subject->link);
    observe_exit(thread);
    // Read-only data may have the same inode.
    is_claimed = has_entry(links_fd, claim_of(subject->link)) && !is_read_only(subject);
  }
  if (is_claimed) retry(thread, subject, IS_CLAIMED);
  return !is_claimed;
}

static void change_link(Thread *thread, const Subject *subject, bool is_emptied) {
  const char *path = (subject == subjects ? &thread->target : &thread->source)->real;
  long address = 0;
  if (is_read_only(subject)) {
    // The kernel would first test the mode of the inode.
    if (thread->phase == CHANGING) note_failed_change(thread, subject == subjects ? EROFS : EXDEV);
    return answer(thread, subject == subjects ? -EROFS : -EXDEV);
  }
  if (subject->route == BY_DESCRIPTOR || subject->is_deleted)
    return refuse(thread, "an input was changed through a read-only descriptor\n");
  // The path in /proc will still lead to the old inode.
  if (subject->route == BY_PROC && !(address = push(thread, path, length_of(path) + 1))) return;
  CopyOutcome outcome = copy_link(subject->link, address ? reachable(path) : subject->path, is_emptied);
  if (outcome != COPIED) return retry(thread, subject, outcome);
  if (address) replace_argument(thread, subject->position - 1, address);
  if ((thread->linked.is_emptied = is_emptied)) observe_exit(thread);
}

static void write_link(Thread *thread, bool is_emptied) {
  if (may_write(subjects->link)) return change_link(thread, subjects, is_emptied);
  if (thread->phase == CHANGING) note_failed_change(thread, EACCES);
  answer(thread, -EACCES);
}

// Returns whether the kernel would decide differently on these permissions of the owner.
static bool has_other_mode(int bits) {
  return (subjects->status.st_mode ^ subjects->link->mode) & bits && !is_read_only(subjects);
}

static void open_link(Thread *thread, const Call *call) {
  long flags = thread->flags;
  if (flags & (O_DIRECTORY | O_EXCL)) return;
  if (flags & O_PATH) trace_descriptors(thread);
  else if (flags & (O_ACCMODE | O_TRUNC)) write_link(thread, flags & O_TRUNC);
  // flock(1) opens its file with O_CREAT.
  else if ((flags & O_CREAT && !is_read_only(subjects)) || has_other_mode(S_IRUSR))
    change_link(thread, subjects, false);
  else if (trace_descriptors(thread) && use_link(thread, subjects) && flags & O_NOATIME &&
           call->action == OPEN)
    // Only the owner may use this flag.
    replace_argument(thread, call->path, flags & ~O_NOATIME);
}

static bool keeps_id(__u32 id, bool is_group) { return id == -1u || id == callers_id(is_group); }

static void enter_link(Thread *thread, const Call *call) {
  Link *link = subjects->link;
  long next = ARGUMENT(thread->entry, call->path ?: 1);
  if (subjects->is_deleted && has_entry(links_fd, claim_of(link)))
    refuse(thread, "an input was changed while it was open\n");
  else if (call->action <= CREAT) open_link(thread, call);
  else if (call->traits & STATUS) {
    thread->linked.shown = link;
    thread->linked.names = !subjects->is_deleted;
    thread->linked.has_path = subjects->route != BY_DESCRIPTOR;
    thread->linked.address = call->number == __NR_statx ? ARGUMENT(thread->entry, 4) : next;
    observe_exit(thread);
  } else if (call->action == TRUNCATE) write_link(thread, !next);
  else if (call->action == EXECUTE) {
    if (has_other_mode(S_IXUSR)) change_link(thread, subjects, false);
    else use_link(thread, subjects);
  } else if (call->action == ACCESS) {
    __u32 allowed = link->mode >> 6 | (may_write(link) ? MAY_WRITE : 0);
    if ((__u32)next < 8 && !is_read_only(subjects)) answer(thread, next & ~allowed ? -EACCES : 0);
  } else if (call->number == __NR_flock) {
    // Other tasks lock the same inode. Their shared locks do not affect each other.
    if (next & LOCK_EX) refuse(thread, "an input was locked through a read-only descriptor\n");
  } else if (call->action == CHMOD ? (next & 07777) == link->mode
                                   : call->traits & OWNER && keeps_id(next, false) &&
                                       keeps_id(ARGUMENT(thread->entry, call->path + 1), true))
    answer(thread, 0);
  else if (call->action == CHMOD || call->action == TOUCH || call->traits & (OWNER | ATTRIBUTE))
    change_link(thread, subjects, false);
}

// Follows `enter_call`, which has identified the links among the call's paths.
static void enter_linked(Thread *thread, const Call *call) {
  if (thread->phase == SUBSTITUTED) return;
  if (is_on_descriptor(call, &thread->entry) || call->number == __NR_flock)
    identify_open_file(subjects, proc_path(caller, "fd/", ARGUMENT(thread->entry, 0)), BY_DESCRIPTOR);
  if (call->action == RENAME || call->action == REMOVE) {
    if (use_link(thread, subjects)) use_link(thread, subjects + 1);
  } else if (call->action == LINK) {
    if (subjects[1].link) change_link(thread, subjects + 1, false);
  } else if (subjects->link) enter_link(thread, call);
  // The calls of a signal handler do not extend a wait.
  if (thread->phase == INSERTED) thread->waiting_stack = thread->entry.words[STACK];
  else if (thread->waiting_stack == thread->entry.words[STACK]) thread->attempts = 0;
}

// [PRIVATE-3] The other times are those of staging.
static void show_status(const Thread *thread) {
  union { struct stat old; struct statx new; } status;
  const Link *link = thread->linked.shown;
  bool is_new = thread->entry.words[NUMBER] == __NR_statx;
  long size = is_new ? sizeof status.new : sizeof status.old;
  if (read_memory(caller, thread->linked.address, &status, size) != size ||
      (is_new ? status.new.stx_ino : status.old.st_ino) != link->inode)
    return;
  struct stat shown = {
    .st_mode = S_IFREG, .st_mtime = link->modified.tv_sec, .st_mtime_nsec = link->modified.tv_nsec,
    .st_ctime = list_status.st_mtime, .st_ctime_nsec = list_status.st_mtime_nsec,
  };
  if (thread->linked.has_path) restore_change_time(thread->target.real, &shown);
  if (is_new) {
    struct statx *to = &status.new;
    to->stx_nlink = thread->linked.names;
    to->stx_uid = callers_id(false);
    to->stx_gid = callers_id(true);
    to->stx_mode = S_IFREG | link->mode;
    to->stx_mtime = (struct statx_timestamp){link->modified.tv_sec, link->modified.tv_nsec, 0};
    to->stx_atime = to->stx_btime = (struct statx_timestamp){list_status.st_mtime, list_status.st_mtime_nsec, 0};
    to->stx_ctime = (struct statx_timestamp){shown.st_ctime, shown.st_ctime_nsec, 0};
  } else {
    struct stat *to = &status.old;
    to->st_nlink = thread->linked.names;
    to->st_uid = callers_id(false);
    to->st_gid = callers_id(true);
    to->st_mode = S_IFREG | link->mode;
    to->st_mtime = link->modified.tv_sec;
    to->st_mtime_nsec = link->modified.tv_nsec;
    to->st_atime = list_status.st_mtime;
    to->st_atime_nsec = list_status.st_mtime_nsec;
    to->st_ctime = shown.st_ctime;
    to->st_ctime_nsec = shown.st_ctime_nsec;
  }
  long written = write_memory(caller, thread->linked.address, &status, size);
  if (written != size && written != -ESRCH) set_conflict("a process could not be traced\n");
}

static void release_links(Thread *thread) {
  for (size_t at = 0; at < COUNT(subjects); at++)
    if (thread->linked.held[at]) ADD(thread->linked.held[at]->holds, -1);
  memset(&thread->linked, 0, sizeof thread->linked);
}

// Precedes `exit_call`.
static void exit_linked(Thread *thread, long result) {
  if (thread->phase == INSERTED && result && result != -ERESTART_RESTARTBLOCK) {
    set_conflict("a process could not be traced\n");
    SYS(tkill, caller, SIGKILL);
  }
  if (thread->linked.shown && !result) show_status(thread);
  if (thread->linked.is_emptied && result < 0) set_conflict("an input could not be truncated\n");
  // A successful execve has new registers.
  if (thread->linked.has_other_argument && (thread->action != EXECUTE || result)) {
    Registers registers = thread->entry;
    registers.words[RESULT] = result;
    set_registers(caller, registers);
  }
  release_links(thread);
}
