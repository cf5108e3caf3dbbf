// Determines the lines of the record for each call on a path. Only a call that may change a file, or whose
// result the tracer provides, also stops at its exit.

// Returns whether the caller has a short or long option with this initial, or -1 for another program.
static int option_of(const char *program, char letter) {
  static char words[1 << 16];
  long size = read_start(AT_FDCWD, proc_path(caller, "cmdline", -1), words, sizeof words);
  if (!equals(base_name(words), program)) return -1;
  for (char *word = words; word < words + size && !equals(word, "--"); word += length_of(word) + 1) {
    if (after(word, "--") && word[2] == letter) return 1;
    if (*word == '-')
      for (char *at = word + 1; *at >= 'A'; at++)
        if (*at == letter) return 1;
  }
  return 0;
}

// The caller of `rm -f` does not learn whether a file existed.
static bool is_forced_removal(Thread *thread) {
  if (thread->may_be_rm) thread->is_forced = option_of("rm", 'f') == 1;
  thread->may_be_rm = false;
  return thread->is_forced;
}

static void substitute(Thread *thread, long result, int number, long first, long second) {
  replace_call(thread->tid, thread->entry, number, first, second, 0);
  thread->result = result;
  thread->phase = SUBSTITUTED;
}

static bool is_shell(const char *executable) {
  return starts_with_any(base_name(executable), "sh bash dash ksh ksh93 mksh zsh csh bsd-csh tcsh ");
}

// Python examines a directory three times in a row before it first lists it for an import. If the
// directory changes, Python examines it once, lists it, and then examines the next one in its path.
static void enter_listing(Thread *thread) {
  static Path path, executable;
  int fd = ARGUMENT(thread->entry, 0);
  long result, offset;
  if (!path_of_descriptor(fd, path)) return;
  if (thread->examinations_before_open == 3) note_listing(IMPORTED, path);
  else if (area_of(as_seen(path)) == ORDINARY) {
    read_link(proc_path(caller, "exe", -1), executable);
    const char *name = base_name(executable);
    if (after(name, "python") && thread->examinations_before_open == 1 && has_mark(IMPORTED, path) &&
        (!thread->is_listing_deferred || equals(path, thread->deferred_listing))) {
      put(thread->deferred_listing, path);
      thread->is_listing_deferred = true;
    } else note_listing(is_shell(executable) ? GLOBBED : LISTED, path);
  }
  if (serve_listing(path, &thread->entry, &result, &offset))
    substitute(thread, result, __NR_lseek, fd, offset);
}

// `examined` is the path of the thread's next call if that is a stat, and otherwise NULL.
static void decide_listing(Thread *thread, const char *examined) {
  if (!thread->is_listing_deferred) return;
  const char *path = thread->deferred_listing;
  bool is_import = examined && !equals(examined, path) && has_mark(IMPORTED, examined);
  note_listing(is_import ? IMPORTED : LISTED, path);
  thread->is_listing_deferred = false;
}

static void count_examinations(Thread *thread, const char *name) {
  __u64 hash = hash_of(0, name);
  int before = hash == thread->examined ? thread->examinations : 0;
  decide_listing(thread, thread->action == STAT ? thread->target.real : NULL);
  if (thread->action == STAT && thread->target.error) return;
  thread->examined = hash;
  thread->examinations = thread->action == STAT ? before + 1 : 0;
  thread->examinations_before_open = thread->action == OPEN && *name == '/' ? before : 0;
}

// The task cannot change the recorder's files, or move their directory.
static bool is_protected(const Target *target) {
  const char *rest = inside(as_seen(target->real), top);
  if (!rest || !(rest = inside(rest, "/.gridnode"))) return false;
  return !*rest || after(rest, "/lookups") || after(rest, "/record");
}

static bool resolve_argument(Thread *thread, const Call *call, int position, Target *target,
                             bool follows, Kind use) {
  static Path name;
  int directory = call->traits & AT ? ARGUMENT(thread->entry, position - 2) : AT_FDCWD;
  long address = ARGUMENT(thread->entry, position - 1);
  Subject *subject = &subjects[target == &thread->source];
  subject->position = position;
  *name = 0;
  if (call->traits & ADDRESS ? !read_socket_name(address, ARGUMENT(thread->entry, position), name)
                             : address && !read_name(address, name))
    return false;
  bool allows_empty = call->flags && thread->flags & AT_EMPTY_PATH;
  if (links && !*name && (allows_empty || (!address && call->action == TOUCH)))
    identify_open_file(subject, proc_path(caller, "fd/", directory), BY_DESCRIPTOR);
  if (!*name && !allows_empty) return false;
  // ls -l asks for a file's status, and then for two attributes.
  __u64 key = directory == AT_FDCWD && call->action == STAT ? hash_of(place_of_caller(), name) : 0;
  thread->is_repeating = key && key == thread->resolved;
  bool is_resolved = thread->is_repeating || resolve(target, directory, name, follows, use);
  // Another node may have renamed the working directory.
  if (is_resolved && target->error && directory == AT_FDCWD && *name != '/' && read_working_directory())
    is_resolved = resolve(target, directory, name, follows, use);
  bool is_plain = is_resolved && !target->error && !target->is_redirected && !S_ISLNK(target->status.st_mode);
  thread->resolved = is_plain ? key : 0;
  if (links && *name) identify(subject, target, is_resolved);
  if (is_resolved) count_examinations(thread, name);
  return is_resolved;
}

// Whether setuid programs would have their privileges without the filter.
static bool could_gain_privileges;
// The reference is a plain run at the home, and not an unrecorded run here.
static bool is_checked;

// [HOST-6] `path` is the program if the task has not tried to trace one.
static void note_obstruction(const char *path) {
  note_anywhere(TRACED, path);
  stop_task();
}

// [HOST-8] The caller is about to act where the tracer sees neither its files nor its peers.
static void note_escape(void) {
  static Path program;
  if (has_network()) {
    if (mark(CONNECTED, "")) emit(CONNECTED, "/an unknown address");
  } else {
    note_anywhere(TRACED, read_link(proc_path(caller, "exe", -1), program) > 0 ? program : "/");
    kill_task();
  }
  set_incomplete();
}

// A user namespace shows all unmapped ids as one, which may also be the task's.
static bool is_other_id(__u32 id, __u32 own) { return id != own || id == OVERFLOW_ID; }

// A view or sandbox sets no_new_privs and mounts with MS_NOSUID, which a plain run does not.
static bool gains_privileges(const Target *program) {
  const struct stat *status = &program->status;
  if (!(could_gain_privileges || is_checked) || is_contained || program->error || !S_ISREG(status->st_mode))
    return false;
  bool is_setgid = (status->st_mode & (S_ISGID | S_IXGRP)) == (S_ISGID | S_IXGRP);
  return ((status->st_mode & S_ISUID && is_other_id(status->st_uid, SYS(geteuid, 0))) ||
          (is_setgid && is_other_id(status->st_gid, SYS(getegid, 0))) ||
          (SYS(getxattr, program->real, "security.capability") > 0 && SYS(geteuid, 0))) &&
         !(could_gain_privileges && has_mount_flag(program->real, MS_NOSUID));
}

// A script that asks whether it may write acts on the answer.
static void note_write_test(Thread *thread) {
  static Path executable;
  long error = SYS(faccessat, AT_FDCWD, reachable(thread->target.real), MAY_WRITE);
  read_link(proc_path(caller, "exe", -1), executable);
  bool is_permitted = subjects->link ? subjects->link->mode & S_IWUSR : !error;
  if (error == -EROFS) note_failure(UNWRITABLE, &thread->target);
  else if (is_permitted && is_shell(executable)) note(PERMITTED, thread->target.real);
}

// [HOST-2] The tracer already has the status, so it answers the usual call without a second stop.
static void enter_status(Thread *thread, const Call *call) {
  struct stat *status = &thread->target.status;
  bool is_new = call->number == __NR_statx;
  Target *target = &thread->target;
  bool has_shown_mode = !subjects->link && !has_stub_mode(status) && restore_mode(target);
  if ((thread->shows_stub = show_stub(target))) {
    const __u64 *mode = shown_mode_of(target->real);
    if (mode) status->st_mode = S_IFREG | *mode;
  }
  if (!has_shown_mode && !thread->shows_stub) {
    if (is_new && !(ARGUMENT(thread->entry, 3) & STATX_CTIME)) return;
    if (S_ISDIR(status->st_mode) && status_of(thread->target.real, status, true)) return;
    if (subjects->link || !restore_change_time(thread->target.real, status)) return;
  } else restore_change_time(thread->target.real, status);
  long address = ARGUMENT(thread->entry, is_new ? 4 : call->path);
  if (is_new || is_contained) {
    thread->status_address = address;
    thread->phase = OBSERVED;
  } else if (write_memory(caller, address, status, sizeof *status) == sizeof *status)
    skip_call(caller, thread->entry, 0);
}

static void show_change_time(Thread *thread) {
  const struct stat *status = &thread->target.status;
  bool is_new = thread->entry.words[NUMBER] == __NR_statx;
  long offset = is_new ? offsetof(struct statx, stx_ctime) : offsetof(struct stat, st_ctime);
  long time[] = {status->st_ctime, status->st_ctime_nsec};
  write_memory(caller, thread->status_address + offset, time, sizeof time);
  offset = is_new ? offsetof(struct statx, stx_mode) : offsetof(struct stat, st_mode);
  write_memory(caller, thread->status_address + offset, &(__u16){status->st_mode}, sizeof(__u16));
  if (!thread->shows_stub) return;
  thread->shows_stub = false;
  long modified[] = {status->st_mtime, status->st_mtime_nsec}, address = thread->status_address;
#define FIELD(new, old) (address + (is_new ? offsetof(struct statx, new) : offsetof(struct stat, old)))
  write_memory(caller, FIELD(stx_mtime, st_mtime), modified, sizeof modified);
  write_memory(caller, FIELD(stx_size, st_size), &status->st_size, sizeof(long));
  write_memory(caller, FIELD(stx_blocks, st_blocks), &status->st_blocks, sizeof(long));
#undef FIELD
}

// The other namespaces belong to the system, and ls queries them for every file. cp sets a mode as an
// ACL of three entries, and copies the larger ones that a host has given to the task's files.
static bool names_own_attribute(const Call *call, const Registers *entry) {
  enum { EMPTY_ACL_BYTES = 4, MODE_ACL_BYTES = 28 };
  static Path name;
  if (!read_name(ARGUMENT(*entry, call->flags ?: call->path), name)) return false;
  if (!after(name, "system.posix_acl_")) return after(name, "user.");
  bool has_size = call->number == NR_setxattr || call->number == NR_lsetxattr || call->number == NR_fsetxattr;
  __u32 bytes = has_size ? ARGUMENT(*entry, 3) : 0;
  // In its structure, the size follows the address of the value.
  if (call->number == NR_setxattrat) read_argument(ARGUMENT(*entry, 4) + sizeof(long), &bytes, sizeof bytes);
  return bytes > (equals(name, "system.posix_acl_access") ? MODE_ACL_BYTES : EMPTY_ACL_BYTES) &&
         SYS(fgetxattr, own_fd, "system.posix_acl_access") < 0;
}

static bool sets_access_acl(const Call *call, const Registers *entry) {
  static Path name;
  return call->traits & ATTRIBUTE && call->traits & NAMED &&
         read_name(ARGUMENT(*entry, call->flags ?: call->path), name) && equals(name, "system.posix_acl_access");
}

// [HOST-12] The call may be on a path or on a descriptor.
static void enter_attributes(Thread *thread, const Call *call) {
  const Target *target = &thread->target;
  long next = ARGUMENT(thread->entry, call->path);
  int special = SPECIAL_BITS & ~(S_ISDIR(target->status.st_mode) ? S_ISGID : 0);
  int flags = sets_access_acl(call, &thread->entry) * MODE_REPLACES_ACL;
  bool sets_mode = flags || call->action == CHMOD;
  if (sets_mode && equals(as_seen(target->real), top)) {
    int mode = flags ? mode_in_acl(ARGUMENT(thread->entry, 2), ARGUMENT(thread->entry, 3)) : next;
    if (change_top_mode(mode, flags)) substitute(thread, 0, __NR_getpid, 0, 0);
    return;
  }
  if (call->action == MKDIR ? next & S_ISVTX : call->action == CHMOD && next & ~target->status.st_mode & special)
    note(ATTRIBUTED, target->real);
  // These changes do not stop at their exit. A read-only copy may also have the new mode already.
  if ((call->traits & (OWNER | ATTRIBUTE) || call->action == CHMOD || call->action == TOUCH) &&
      !has_mark(WRITTEN, as_seen(target->real)) && SYS(faccessat, AT_FDCWD, reachable(target->real), MAY_WRITE) == -EROFS)
    note_failure(UNWRITABLE, target);
  // Flags such as those of chattr.
  if ((call->traits & (ATTRIBUTE | NAMED)) == ATTRIBUTE) note(ATTRIBUTED, target->real);
  if (call->action == MKDIR) note_creation(target->real, thread->requested_mode = next, 0777, thread->has_seen_own_mode);
  if (call->action == CHMOD && S_ISDIR(target->status.st_mode) && target->status.st_mode & ~next & S_ISGID)
    flags |= MODE_CLEARS_SETGID;
  if (sets_mode) note_mode_change(target->real, flags | thread->has_seen_own_mode * MODE_MAY_BE_COPIED);
  if (call->traits & OWNER) {
    __u32 group = ARGUMENT(thread->entry, call->path + 1);
    if (is_other_group(target, group)) note(ATTRIBUTED, target->real);
    if (is_owner_group(group)) substitute(thread, 0, __NR_getpid, 0, 0);
  }
  if (call->traits & NAMES) note_attribute_list(target);
  if (call->traits & NAMED && names_own_attribute(call, &thread->entry)) note(ATTRIBUTED, target->real);
}

static bool holds_for_stubs(Thread *thread, const Call *call);

static void enter_path_call(Thread *thread, const Call *call) {
  Target *target = &thread->target;
  Action action = call->action;
  long next = ARGUMENT(thread->entry, call->path);
  long flags = call->flags ? ARGUMENT(thread->entry, call->flags - 1) : 0;
  bool follows = call->traits & NO_FOLLOW ? flags & AT_SYMLINK_FOLLOW : !(flags & AT_SYMLINK_NOFOLLOW);
  bool changes = action >= TRUNCATE;
  Kind use = action == EXECUTE ? EXECUTED : EXAMINED;
  enum { IN_ROOT = 0x10 };
  struct { long flags, mode, resolve; } how = {0};
  if (action <= CREAT) {
    flags = action == CREAT ? O_WRONLY | O_CREAT | O_TRUNC : next;
    if (action == OPEN_HOW) read_memory(caller, next, &how, sizeof how), flags = how.flags;
    if (!(flags & O_CREAT)) flags &= ~O_EXCL;
    action = OPEN;
    follows = !(flags & (O_NOFOLLOW | O_EXCL));
    changes = !(flags & O_PATH) && flags & (O_ACCMODE | O_CREAT | O_TRUNC);
    if (!changes && !(flags & (O_PATH | O_DIRECTORY))) use = OPENED;
  }
  thread->action = action;
  thread->flags = flags;
  thread->has_source = false;
  int position = call->path;
  if (action == LINK || action == RENAME) {
    thread->has_source = resolve_argument(thread, call, position, &thread->source, follows, use);
    position += call->traits & AT ? 2 : 1;
    follows = false;
  }
  is_rooted = how.resolve & IN_ROOT;
  bool is_resolved = resolve_argument(thread, call, position, target, follows, use);
  is_rooted = false;
  if (!is_resolved || (stub_list && holds_for_stubs(thread, call))) return;
  if (!changes && !target->error) thread->layer_entry = layer_entry_at(target->real);
  // A program that only lists a directory does not need its mode, and would then stop at every fstat.
  thread->opens_shown_mode = use == OPENED && !target->error && shown_mode_of(target->real);
  if (action == CHMOD && !target->error && !((target->status.st_mode ^ next) & 07777)) changes = false;
  if (action == MKDIR ? target->error : !target->error) enter_attributes(thread, call);
  if (thread->is_repeating) return;
  if (thread->phase == SUBSTITUTED) changes = false;
  if (action == OPEN && flags & O_CREAT && target->error) {
    long mode = call->action == OPEN ? ARGUMENT(thread->entry, call->path + 1) : call->action == CREAT ? next : how.mode;
    if (mode & SPECIAL_BITS) note(ATTRIBUTED, target->real);
    note_creation(target->real, thread->requested_mode = mode, 0666, thread->has_seen_own_mode);
  } else if (!changes && !target->error && !thread->has_seen_own_mode && action != CHMOD)
    thread->has_seen_own_mode = has_own_mode(target);
  bool is_forced = is_forced_removal(thread);
  if (action == EXECUTE) {
    thread->has_seen_own_mode = false;
    thread->may_be_rm = equals(base_name(target->real), "rm");
    if (gains_privileges(target)) note_obstruction(target->real);
    note_execution(target);
  } else if (!changes && call->action != OPEN_HOW && !(call->traits & ADDRESS) &&
             redirect_to_log(target, thread->entry, position - 1, use)) {
    thread->is_redirected = true;
    thread->phase = OBSERVED;
  } else if (!changes) {
    if (!is_forced || use != EXAMINED || target->error) note_lookup(use, target);
    if (is_protected(target) && equals(base_name(target->real), "lookups-bypassed")) set_incomplete();
    if (is_protected(target) && equals(base_name(target->real), "lookups-scheduler")) thread->is_of_scheduler = true;
    if (target->error) return;
    if (call->traits & STATUS && !thread->layer_entry) enter_status(thread, call);
    if (action == OPEN && flags & O_DIRECTORY && !(flags & O_PATH) &&
        S_ISDIR(target->status.st_mode))
      note_lookup(OPENED, target);
    if (action == ACCESS && next & MAY_WRITE) note_write_test(thread);
  } else if (action != MKDIR &&
             (is_protected(target) || (thread->has_source && is_protected(&thread->source))))
    // `rm -rf .gridnode` succeeds at the home too.
    substitute(thread, action == REMOVE ? 0 : -EPERM, __NR_getpid, 0, 0);
  else if (action != OPEN || area_of(as_seen(target->real)) == ORDINARY) {
    thread->phase = CHANGING;
    bool frees = action == OPEN ? flags & O_TRUNC : action == TRUNCATE || action >= RENAME;
    if (frees && !target->error) probe_before_freeing(&target->status);
    if (action == OPEN) shared->has_written = true;
  }
}

// Only mkdir(1) shows whether its caller would accept an existing directory.
static void note_directory(const char *path) {
  int parents = option_of("mkdir", 'p');
  if (parents == 0) note(CLAIMED, path);
  note(CREATED, path);
  if (parents == 1) note(ENSURED, path);
}

static void note_replacement(const char *path, bool is_exclusive) {
  if (is_exclusive) note(CLAIMED, path);
  note(WRITTEN, path);
  note(REPLACED, path);
}

static void note_deletion(const Target *target) {
  note(DELETED, target->real);
  note(REPLACED, target->real);
  if (S_ISDIR(target->status.st_mode)) ADD(shared->generation, 1);
}

static void note_open(const Target *target, long flags) {
  const char *path = target->real;
  int access = flags & O_ACCMODE;
  if (!target->error && !S_ISREG(target->status.st_mode)) return;
  if (flags & (O_EXCL | O_TRUNC)) note_replacement(path, flags & O_EXCL);
  else if (access != O_RDONLY && flags & O_APPEND) {
    if (access == O_RDWR) note(OPENED, path);
    note(has_mark(REPLACED, as_seen(path)) ? WRITTEN : APPENDED, path);
  } else {
    bool is_overlaid = access == O_WRONLY && target->error && !has_mark(REPLACED, as_seen(path));
    note(is_overlaid ? OVERLAID : OPENED, path);
    if (access != O_RDONLY || target->error) note(WRITTEN, path);
  }
}

// The record has it as three renames, through a name that no entry has.
static void note_exchange(const Target *source, const Target *target) {
  static Target between;
  if (length_of(target->real) + sizeof "/.gridnode-exchange" > PATH_MAX) return;
  put(put(between.real, target->real), ".gridnode-exchange");
  note_pair(MOVED, target, &between);
  note_pair(MOVED, source, target);
  note_pair(MOVED, &between, source);
}

static void note_change(const Thread *thread) {
  const Target *target = &thread->target, *source = thread->has_source ? &thread->source : NULL;
  if (source) note(OPENED, source->real);
  if (source && thread->action == RENAME && thread->flags & RENAME_EXCHANGE) note_exchange(source, target);
  else if (source && source->status.st_nlink) note_pair(MOVED, source, target);
  // The file has had no name, so its mode was not corrected.
  else if (thread->action == LINK) note_numbered(MODE, MODE_IS_SET | MODE_MAY_BE_COPIED, as_seen(target->real));
  if (thread->action == MKDIR || (thread->action == OPEN && thread->flags & O_CREAT && target->error))
    correct_mode(target->real, thread->requested_mode, thread->action == MKDIR);
  switch (thread->action) {
  case OPEN:
    note_open(target, thread->flags);
    break;
  case MKDIR:
    note_directory(target->real);
    break;
  case MAKE:
  case LINK:
    // A later change of the source at the home would not reach the new name.
    if (source) note(WRITTEN, source->real);
    note_replacement(target->real, true);
    break;
  case RENAME:
    if (source && equals(source->real, target->real)) break;
    if (source) note_deletion(source);
    if (source && thread->flags & RENAME_EXCHANGE) {
      note(OPENED, target->real);
      note(WRITTEN, source->real);
    }
    note_replacement(target->real, thread->flags & RENAME_NOREPLACE);
    if (!target->error) note_deletion(target);
    break;
  case REMOVE:
    if (thread->is_forced && !S_ISDIR(target->status.st_mode) && !has_mark(REPLACED, target->real))
      note(ENSURED, target->real);
    note_deletion(target);
    break;
  default:
    if (S_ISDIR(target->status.st_mode)) break;
    // The result has the earlier content, or part of it.
    if (thread->action != TRUNCATE || ARGUMENT(thread->entry, 1)) note(OPENED, target->real);
    note(WRITTEN, target->real);
  }
}

static void note_failed_change(Thread *thread, int error) {
  const Target *target = &thread->target, *source = thread->has_source ? &thread->source : NULL;
  Action action = thread->action;
  bool creates = action == OPEN ? thread->flags & O_CREAT : action >= MKDIR && action <= RENAME;
  if (error == ENOTDIR || (action == RENAME && thread->flags & RENAME_EXCHANGE)) creates = false;
  if (!is_answer(error) || (thread->has_emptied_stub && error != EINTR && error < ERESTARTSYS))
    note_fault(error, target->real);
  else if (source && is_absence(source->error)) note_absence(source, true);
  else if (error == EEXIST || error == ENOTEMPTY || error == EADDRINUSE) note(EXAMINED, target->real);
  else if (error == EXDEV) {
    if (source && !is_contained) note_pair(CROSSED, source, target);
  } else if (!creates && is_absence(target->error))
    // HDF5 and Fortran try O_RDWR on an output before they create it.
    note_absence(target, false);
  else if (error == EROFS || error == EPERM || is_absence(error))
    note_failure(error == EACCES || error == EPERM ? DENIED : UNWRITABLE, target);
}

// Returns the result that the thread gets.
static long complete_crossing(Thread *thread, Registers registers) {
  bool is_link = thread->action == LINK;
  if (thread->phase != CHANGING || !thread->has_source || (!is_link && thread->action != RENAME))
    return -EXDEV;
  registers.words[RESULT] = cross_mounts(&thread->source, &thread->target, is_link, thread->flags);
  set_registers(thread->tid, registers);
  return registers.words[RESULT];
}

static bool has_target(const Thread *thread) { return thread->action >= OPEN && thread->action <= REMOVE; }
