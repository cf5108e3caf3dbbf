// [MISS-13] Lets a task read its standard output and error at the paths that they have at its home.
// A real link there would be collected as a result. `record-logs` has the two paths, or empty strings.

// The stack of a goroutine has only a small reserve below its pointer.
enum { RED_ZONE_BYTES = 128, PUSHED_BYTES_MAX = 384 };

static const char *const stream_files[] = {"/.gridnode/stdout", "/.gridnode/stderr"};
// Without links.
static Path log_paths[COUNT(stream_files)];

static void load_logs(void) {
  static Path text, parent;
  static bool is_loaded;
  if (is_loaded) return;
  is_loaded = true;
  long size = read_start(own_fd, "record-logs", text, sizeof text);
  char *word = text;
  for (size_t at = 0; at < COUNT(log_paths) && word < text + size; at++, word += length_of(word) + 1) {
    if (*word != '/') continue;
    const char *name = base_name(word);
    put(log_paths[at], word);
    put(parent, word);
    parent[name - word] = 0;
    int fd = SYS(openat, AT_FDCWD, parent, O_PATH | O_DIRECTORY);
    if (read_link(proc_path(SYS(getpid, 0), "fd/", fd), parent) > 1)
      put(put(put(log_paths[at], parent), "/"), name);
    SYS(close, fd);
  }
}

// Returns the name of a log if it is in this directory.
static const char *log_in(const char *directory, size_t at) {
  load_logs();
  const char *rest = inside(log_paths[at], directory);
  return rest && *rest && base_name(rest) == rest + 1 ? rest + 1 : NULL;
}

// Gives a call that changes nothing the stream's path, if it would not find a log. `index` is that of
// the argument, which the caller must get back at the exit.
static bool redirect_to_log(const Target *target, Registers call, int index, Kind use) {
  static Path stream;
  if (target->error != ENOENT || is_contained) return false;
  load_logs();
  const char *path = as_seen(target->real);
  for (size_t at = 0; at < COUNT(log_paths); at++) {
    if (!equals(path, log_paths[at]) || has_mark(DELETED, path)) continue;
    long size = put(put(stream, top), stream_files[at]) + 1 - stream;
    long address = ARGUMENT(call, index) = (call.words[STACK] - RED_ZONE_BYTES - size) & ~15l;
    if (size > PUSHED_BYTES_MAX || write_memory(caller, address, stream, size) != size) return false;
    if (use == OPENED) note_anywhere(STREAMED, path);
    set_registers(caller, call);
    return true;
  }
  return false;
}
