/* A DRMAA client that prints how its jobs end. It runs with Grid Engine's library and with ours. */
#include <drmaa.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static char error[DRMAA_ERROR_STRING_BUFFER], here[1024];
#define ERROR error, sizeof error

static void check(int code) {
  if (code == DRMAA_ERRNO_SUCCESS) return;
  fprintf(stderr, "error %d: %s\n", code, error);
  exit(1);
}

static drmaa_job_template_t *template(const char *command, const char *script) {
  drmaa_job_template_t *made;
  const char *args[] = { "-c", script, NULL };
  check(drmaa_allocate_job_template(&made, ERROR));
  check(drmaa_set_attribute(made, DRMAA_REMOTE_COMMAND, command, ERROR));
  check(drmaa_set_vector_attribute(made, DRMAA_V_ARGV, args, ERROR));
  check(drmaa_set_attribute(made, DRMAA_WD, here, ERROR));
  check(drmaa_set_attribute(made, DRMAA_OUTPUT_PATH, ":/dev/null", ERROR));
  check(drmaa_set_attribute(made, DRMAA_JOIN_FILES, "y", ERROR));
  return made;
}

static void set_path(
  drmaa_job_template_t *job, const char *name, const char *prefix, const char *path
) {
  char value[2048];
  snprintf(value, sizeof value, "%s%s/%s", prefix, here, path);
  check(drmaa_set_attribute(job, name, value, ERROR));
}

static void report(const char *label, const char *id) {
  char signal[DRMAA_SIGNAL_BUFFER] = "";
  int stat, exited, signaled, aborted, code = 0;
  check(drmaa_wait(id, NULL, 0, &stat, 600, NULL, ERROR));
  check(drmaa_wifexited(&exited, stat, ERROR));
  check(drmaa_wifsignaled(&signaled, stat, ERROR));
  check(drmaa_wifaborted(&aborted, stat, ERROR));
  printf("%s:", label);
  if (aborted) printf(" aborted");
  if (signaled) check(drmaa_wtermsig(signal, sizeof signal, stat, ERROR)), printf(" %s", signal);
  if (exited) check(drmaa_wexitstatus(&code, stat, ERROR)), printf(" exited %d", code);
  int again = drmaa_wait(id, NULL, 0, &stat, DRMAA_TIMEOUT_NO_WAIT, NULL, ERROR);
  printf(again == DRMAA_ERRNO_INVALID_JOB ? ", reaped\n" : ", not reaped\n");
}

int main(void) {
  const char *scripts[] = { "kill -SEGV $$", "exit 139", "exit 127", "missing command" };
  char ids[4][DRMAA_JOBNAME_BUFFER], id[DRMAA_JOBNAME_BUFFER];
  drmaa_job_ids_t *tasks;
  if (!getcwd(here, sizeof here)) return 1;
  setvbuf(stdout, NULL, _IOLBF, 0);
  check(drmaa_init(NULL, ERROR));
  for (int at = 0; at < 4; at++) {
    drmaa_job_template_t *one = template(at < 3 ? "/bin/sh" : "/no/such", scripts[at]);
    check(drmaa_run_job(ids[at], sizeof ids[at], one, ERROR));
  }
  drmaa_job_template_t *bulk = template("/bin/sh", "cat - own");
  set_path(bulk, DRMAA_WD, "", "d." DRMAA_PLACEHOLDER_INCR);
  set_path(bulk, DRMAA_INPUT_PATH, ":", "in." DRMAA_PLACEHOLDER_INCR);
  set_path(bulk, DRMAA_OUTPUT_PATH, ":", "d." DRMAA_PLACEHOLDER_INCR "/out.%j");
  check(drmaa_run_bulk_jobs(&tasks, bulk, 2, 4, 2, ERROR));
  for (int at = 0; at < 4; at++) report(scripts[at], ids[at]);
  while (drmaa_get_next_job_id(tasks, id, sizeof id) == DRMAA_ERRNO_SUCCESS) report("bulk", id);
  check(drmaa_exit(ERROR));
  return 0;
}
