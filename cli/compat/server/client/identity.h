// Decides whether this caller may use a server, and which one. The name of a server's socket is a
// hash of all that the server inherits from the client that starts it and cannot change later.

static const char *variable(const char *name_and_equals) {
  for (char **entry = environment; *entry; entry++) {
    const char *value = after(*entry, name_and_equals);
    if (value) return value;
  }
  return "";
}

static bool contains(const char *text, const char *part) {
  for (; *text; text++)
    if (after(text, part)) return true;
  return false;
}

static bool has_any_prefix(const char *text, const char *const *prefixes) {
  for (; *prefixes; prefixes++)
    if (after(text, *prefixes)) return true;
  return false;
}

// FNV-1a. It separates only the servers of one user.
static unsigned long identity = 0xcbf29ce484222325;

static void mix(const void *bytes, size_t length) {
  for (size_t at = 0; at < length; at++) identity = (identity ^ ((const unsigned char *)bytes)[at]) * 0x100000001b3;
}

static void mix_text(const char *text) { mix(text, length_of(text) + 1); }

static bool mix_file(const char *path, bool with_time) {
  struct stat status;
  if (SYS(newfstatat, AT_FDCWD, path, &status, 0)) return false;
  unsigned long facts[] = {status.st_dev, status.st_ino, status.st_ctime, status.st_ctime_nsec};
  mix(facts, with_time ? sizeof facts : 2 * sizeof *facts);
  return true;
}

// Reads a whole file into `incoming`, which is not in use yet.
static bool read_text(const char *path) {
  long length = read_start(AT_FDCWD, path, incoming, sizeof incoming);
  return length >= 0 && length < FRAME_MAX;
}

// A job or a container must end with its last command. A login through ssh may need the terminal.
static bool may_use_server(void) {
  static const char *const excluding[] = {
    "SLURM_JOB_ID=", "PBS_JOBID=", "SGE_JOB_SPOOL_DIR=", "LSB_JOBID=", "_CONDOR_JOB_AD=",
    "GRIDNODE_CONTRACT=", "APPTAINER_CONTAINER=", "SINGULARITY_CONTAINER=",
  };
  for (size_t at = 0; at < COUNT(excluding); at++)
    if (*variable(excluding[at])) return false;
  if (equals(variable("GRIDNODE_BATCH_HELPER="), "off")) return false;
  if (equals(variable("GRIDNODE_COMMAND_SERVER="), "off")) return false;
  for (int fd = 0; fd < 3; fd++)
    if (SYS(fcntl, fd, F_GETFD) < 0) return false;
  if (*words[SITE] != '/' || length_of(words[SITE]) > PATH_MAX || !mix_file(words[SITE], false)) return false;
  static Path site_file;
  put(put(site_file, words[SITE]), "/remote.toml");
  if (read_text(site_file) && contains(incoming, "ssh://")) return false;
  // This finds a job that has cleared its variables.
  static const char *const job_groups[] = {"/job_", "slurmstepd", "pbs_jobs", "/lsf/", "htcondor"};
  read_text("/proc/self/cgroup");
  for (size_t at = 0; at < COUNT(job_groups); at++)
    if (contains(incoming, job_groups[at])) return false;
  mix_text(incoming);
  return true;
}

static bool complete_identity(void) {
  static const char *const rows[] = {"Uid:", "Gid:", "Groups:", "Cap", "NoNewPrivs:", "Seccomp", "Cpus_allowed:", NULL};
  if (!read_text("/proc/self/status")) return false;
  for (char *line = incoming, *end; *line; line = end + !!*end) {
    for (end = line; *end && *end != '\n';) end++;
    if (has_any_prefix(line, rows)) mix(line, end - line);
  }
  // These may be absent: the label of SELinux, and the namespaces that the kernel lacks.
  read_text("/proc/self/attr/current");
  mix_text(incoming);
  static const char *const spaces[] = {"mnt", "user", "pid", "net", "uts", "ipc", "cgroup", "time"};
  for (size_t at = 0; at < COUNT(spaces); at++) {
    char path[32];
    put(put(path, "/proc/self/ns/"), spaces[at]);
    if (read_link(path, incoming) < 0 && at == 0) return false;
    mix_text(incoming);
  }
  unsigned long limit[2];
  for (int resource = 0; !SYS(prlimit64, 0, resource, 0, limit); resource++) mix(limit, sizeof limit);
  // The session's keyring holds the tickets for AFS and for NFS with Kerberos.
  long others[] = {SYS(getpriority, 0, 0), SYS(keyctl, KEYCTL_GET_KEYRING_ID, KEY_SPEC_SESSION_KEYRING, 0)};
  mix(others, sizeof others);
  struct new_utsname machine;
  if (SYS(uname, &machine)) return false;
  mix_text(machine.nodename);
  // The loader, the launcher, Node and its libraries read these only when they start.
  static const char *const read_once[] = {
    "TZ", "LANG", "LC_", "LD_", "NODE_", "UV_", "OPENSSL_", "SSL_", "ICU_", "KRB5", "HOME=", "XDG_CACHE_HOME=", NULL,
  };
  // Shells order their variables differently.
  unsigned long before = identity, sum = 0;
  for (char **entry = environment; *entry; entry++) {
    if (!has_any_prefix(*entry, read_once)) continue;
    mix_text(*entry);
    sum += identity;
    identity = before;
  }
  mix(&sum, sizeof sum);
  mix_text(words[SITE]);
  mix_text(words[LAUNCHER]);
  return mix_file("/", false) && mix_file("/proc/self/exe", true);
}
