// The hook of the proxy nodes. As a SPANK plugin of slurmstepd, it starts the proxy instead of the
// job's script, and rejects all other steps [PROXY-3]. Preloaded into slurmd, it reports the
// configured memory [PROXY-2] and keeps users' login files from running [PROXY-4].
//
// It declares the few parts of the SPANK interface that it uses, so it needs no Slurm headers.
// node-files.ts defines the macros that start with HOOK_.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <signal.h>
#include <spawn.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

const char plugin_name[] = "gridnode";
const char plugin_type[] = "spank";
const unsigned int plugin_version = HOOK_SLURM_VERSION;
const unsigned int spank_plugin_version = 1;

// Weak, because slurmd's other child processes also preload this library.
extern int spank_remote(void *spank) __attribute__((weak));
extern int spank_get_item(void *spank, int item, ...) __attribute__((weak));
extern void slurm_error(const char *format, ...) __attribute__((weak));

enum { ITEM_UID = 0, ITEM_JOB = 2, ITEM_STEP = 3, ITEM_ARGV = 9, ITEM_ENV = 10, ITEM_STATUS = 13 };
enum { ENVIRONMENT_FD = 3, ARGUMENTS_MAX = 64 };
static const uint32_t batch_step = 0xfffffffb;

#define BASH "/bin/bash", "--noprofile", "--norc"
#define SYSTEM_VARIABLES "PATH=" HOOK_PATH, "SLURM_CONF=" HOOK_SLURM_CONF

static char job[16];
static struct passwd *owner;
static int has_spool;

static int is_batch(void *spank) {
  uint32_t step;
  return spank_get_item(spank, ITEM_STEP, &step) == 0 && step == batch_step;
}

// Runs as root. Slurm 22.05 records a batch job that fails here as COMPLETED, so errors are deferred.
int slurm_spank_init(void *spank, int count, char **options) {
  static struct passwd entry;
  static char strings[65536];
  char spool[sizeof HOOK_SPOOL + 16];
  uid_t uid;
  uint32_t id;
  if (spank_remote(spank) != 1 || !is_batch(spank)) return 0;
  if (spank_get_item(spank, ITEM_UID, &uid) || spank_get_item(spank, ITEM_JOB, &id)) return 0;
  snprintf(job, sizeof job, "%u", id);
  snprintf(spool, sizeof spool, "%s/%u", HOOK_SPOOL, uid);
  getpwuid_r(uid, &entry, strings, sizeof strings, &owner);
  // Only root can write to the parent, so the user cannot replace the directory with a link.
  has_spool = (!mkdir(spool, 0700) || errno == EEXIST) && !lchown(spool, uid, -1) &&
              !chmod(spool, 0700);
  return 0;
}

// A failure here precedes the fork of the tasks. After a later one, --task-epilog would still run.
int slurm_spank_user_init(void *spank, int count, char **options) {
  if (is_batch(spank)) return 0;
  slurm_error("gridnode: this partition only forwards batch jobs; use sbatch or another partition");
  return -1;
}

// The job has not run, so it is requeued like one whose proxy was killed.
static _Noreturn void fail(const char *reason) {
  dprintf(STDERR_FILENO, "gridnode: cannot forward this job: %s\n", reason);
  kill(getpid(), SIGKILL);
  _exit(1);
}

static char *variable(const char *name, const char *value) {
  char *text;
  if (asprintf(&text, "%s=%s", name, value) < 0) fail("out of memory");
  return text;
}

static int pass_environment(char **environment) {
  int file = memfd_create("environment", 0);
  if (file < 0) return -1;
  for (; *environment; environment++) {
    ssize_t size = strlen(*environment) + 1;
    if (write(file, *environment, size) != size) return -1;
  }
  if (lseek(file, 0, SEEK_SET) || dup2(file, ENVIRONMENT_FD) < 0) return -1;
  return file == ENVIRONMENT_FD ? 0 : close(file);
}

// Runs as the user, before Slurm applies the job's environment and limits. It never returns.
int slurm_spank_task_init(void *spank, int count, char **options) {
  char *start[] = {BASH, HOOK_DIRECTORY "/proxy"};
  char **words, **environment;
  int word_count;
  if (!is_batch(spank)) fail("it is not a batch job");
  if (!has_spool) fail("cannot create a directory in " HOOK_SPOOL);
  if (!owner) fail("its user is unknown on the proxy machine");
  if (spank_get_item(spank, ITEM_ARGV, &word_count, &words) ||
      spank_get_item(spank, ITEM_ENV, &environment)) {
    fail("Slurm did not provide its arguments and environment");
  }
  if (pass_environment(environment)) fail(strerror(errno));
  char **arguments = calloc(1, sizeof start + (word_count + 1) * sizeof *words);
  if (!arguments) fail("out of memory");
  memcpy(mempcpy(arguments, start, sizeof start), words, word_count * sizeof *words);
  char *variables[] = {
      SYSTEM_VARIABLES,
      // By default, the agent would load compiled code from the user's home directory.
      "NODE_COMPILE_CACHE=" HOOK_DIRECTORY "/no-cache",
      variable("HOME", owner->pw_dir),
      variable("USER", owner->pw_name),
      variable("LOGNAME", owner->pw_name),
      variable("GRIDNODE_PROXY_JOB", job),
      NULL,
  };
  // A shell cannot trap a signal that was ignored when it started.
  sigset_t none;
  sigemptyset(&none);
  for (int number = 1; number < NSIG; number++) signal(number, SIG_DFL);
  sigprocmask(SIG_SETMASK, &none, NULL);
  execve(arguments[0], arguments, variables);
  fail(strerror(errno));
}

// [PROXY-5] Runs as root, before slurmstepd reports the end of the job.
int slurm_spank_task_exit(void *spank, int count, char **options) {
  char *arguments[] = {BASH, HOOK_DIRECTORY "/requeue", job, NULL};
  char *variables[] = {SYSTEM_VARIABLES, NULL};
  int status;
  pid_t child;
  if (!is_batch(spank) || spank_get_item(spank, ITEM_STATUS, &status)) return 0;
  if (!WIFSIGNALED(status) || WTERMSIG(status) != SIGKILL) return 0;
  if (posix_spawn(&child, arguments[0], NULL, NULL, arguments, variables) == 0) {
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) continue;
  }
  if (status) slurm_error("gridnode: the proxy was killed, and job %s cannot be requeued", job);
  return 0;
}

// Without config_overrides, slurmctld drains a node that reports less than its RealMemory.
long sysconf(int name) {
  long (*real)(int) = dlsym(RTLD_NEXT, "sysconf");
  return name == _SC_PHYS_PAGES ? HOOK_MEMORY_MIB * (1048576 / real(_SC_PAGESIZE)) : real(name);
}

// For --export and --get-user-env, slurmd runs `su [-] USER -c COMMAND`.
int execle(const char *path, const char *first, ...) {
  char *words[ARGUMENTS_MAX] = {(char *)first};
  int count = 1;
  va_list rest;
  va_start(rest, first);
  while (count < ARGUMENTS_MAX && (words[count] = va_arg(rest, char *))) count++;
  char **environment = count < ARGUMENTS_MAX ? va_arg(rest, char **) : NULL;
  va_end(rest);
  int is_su = strcmp(first, "su") == 0;
  if (count == ARGUMENTS_MAX || (is_su && count < 4)) {
    errno = EINVAL;
    return -1;
  }
  if (!is_su) return execve(path, words, environment);
  char *arguments[] = {BASH, HOOK_DIRECTORY "/login", words[count - 3], words[count - 1], NULL};
  char *variables[] = {"PATH=" HOOK_PATH, "ENVIRONMENT=BATCH", NULL};
  return execve(arguments[0], arguments, variables);
}
