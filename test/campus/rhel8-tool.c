// Stands in front of `env` or `bwrap` and rejects the options that coreutils 8.30 and bubblewrap
// 0.4.0 lack, with their messages and exit codes. A shell script would alter the environment.
// Compile with -DREAL='"PATH"', and with -DBWRAP for bubblewrap.

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#ifdef BWRAP
static const char *version = "bubblewrap 0.4.0";
static const char *refusal = "bwrap: Unknown option %s\n";
static const int status = 1;
static const char *newer[] = {
  "--perms", "--chmod", "--clearenv", "--add-seccomp-fd", "--size", "--disable-userns",
  "--assert-userns-disabled", "--argv0", "--bind-fd", "--ro-bind-fd", "--overlay", "--overlay-src",
  "--tmp-overlay", "--ro-overlay", "--level-prefix", NULL,
};
#else
static const char *version = "env (GNU coreutils) 8.30";
static const char *refusal =
  "env: unrecognized option '%s'\nTry 'env --help' for more information.\n";
static const int status = 125;
static const char *newer[] = {
  "--ignore-signal", "--default-signal", "--block-signal", "--list-signal-handling", "--argv0",
  NULL,
};
#endif

int main(int count, char **args) {
  if (count > 1 && strcmp(args[1], "--version") == 0) return puts(version) < 0;
  for (int at = 1; at < count && strcmp(args[at], "--") != 0; at++) {
    const char *arg = args[at];
#ifndef BWRAP
    if (arg[0] != '-') break;
    if (strcmp(arg, "-u") == 0 || strcmp(arg, "-C") == 0) at++;
#endif
    size_t length = strcspn(arg, "=");
    for (const char **option = newer; *option; option++) {
      if (strlen(*option) != length || strncmp(arg, *option, length) != 0) continue;
      fprintf(stderr, refusal, arg);
      return status;
    }
  }
  execv(REAL, args);
  perror(REAL);
  return 127;
}
