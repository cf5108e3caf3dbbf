/*
 * libdrmaa.so: the C binding of DRMAA 1.0 (GFD.133), for clients that submit jobs through a
 * library. It manages templates and lists itself, and forwards all other calls (session.h) to a
 * helper process (session.ts).
 */
#include "session.h"
#include <signal.h>

static const char *const scalars[] = {
  "drmaa_remote_command", "drmaa_js_state", "drmaa_wd", "drmaa_job_category",
  "drmaa_native_specification", "drmaa_block_email", "drmaa_start_time", "drmaa_job_name",
  "drmaa_input_path", "drmaa_output_path", "drmaa_error_path", "drmaa_join_files",
  "drmaa_deadline_time", "drmaa_wct_hlimit", NULL
};
static const char *const vectors[] = { "drmaa_v_argv", "drmaa_v_env", "drmaa_v_email", NULL };

typedef struct pair { char *name, *value; struct pair *next; } pair;
typedef struct { pair *first; } drmaa_job_template_t;

int drmaa_init(const char *contact, char *error, size_t length) {
  int ends[2];
  static int once;
  pthread_mutex_lock(&lock);
  if (!once++) pthread_atfork(NULL, NULL, in_child);
  if (line >= 0) {
    pthread_mutex_unlock(&lock);
    return report(ALREADY_ACTIVE, NULL, error, length);
  }
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0) {
    session = start(contact, ends[1]);
    close(ends[1]);
    line = ends[0];
  }
  pthread_mutex_unlock(&lock);
  buffer request = { 0 };
  list *reply;
  put_field(&request, "hello");
  int code = call(&request, &reply, error, length);
  free_list(reply);
  if (code == SUCCESS) return code;
  hang_up();
  return code == NO_CONNECTION ? INIT_FAILED : code;
}

int drmaa_exit(char *error, size_t length) {
  if (line < 0) return report(NO_SESSION, NULL, error, length);
  hang_up();
  return report(SUCCESS, NULL, error, length);
}

int drmaa_allocate_job_template(drmaa_job_template_t **template, char *error, size_t length) {
  *template = calloc(1, sizeof **template);
  return report(*template ? SUCCESS : NO_MEMORY, NULL, error, length);
}

static void unset(drmaa_job_template_t *template, const char *name) {
  for (pair **at = &template->first; *at;) {
    pair *one = *at;
    if (name && strcmp(one->name, name)) { at = &one->next; continue; }
    *at = one->next;
    free(one->name);
    free(one->value);
    free(one);
  }
}

int drmaa_delete_job_template(drmaa_job_template_t *template, char *error, size_t length) {
  if (!template) return report(INVALID_ARGUMENT, NULL, error, length);
  unset(template, NULL);
  free(template);
  return report(SUCCESS, NULL, error, length);
}

static int is_in(const char *const *names, const char *name) {
  while (*names && strcmp(*names, name)) names++;
  return *names != NULL;
}

static int set(drmaa_job_template_t *template, const char *name, const char *value) {
  pair **at = &template->first, *one = calloc(1, sizeof *one);
  if (!one) return NO_MEMORY;
  while (*at) at = &(*at)->next;
  *at = one;
  one->name = strdup(name);
  one->value = strdup(value);
  return one->name && one->value ? SUCCESS : NO_MEMORY;
}

int drmaa_set_attribute(
  drmaa_job_template_t *template, const char *name, const char *value, char *error, size_t length
) {
  if (!template || !name || !value || !is_in(scalars, name)) {
    return report(INVALID_ARGUMENT, NULL, error, length);
  }
  unset(template, name);
  return report(set(template, name, value), NULL, error, length);
}

int drmaa_get_attribute(
  drmaa_job_template_t *template, const char *name, char *value, size_t limit, char *error,
  size_t length
) {
  if (!template || !name || !is_in(scalars, name)) {
    return report(INVALID_ARGUMENT, NULL, error, length);
  }
  pair *one = template->first;
  while (one && strcmp(one->name, name)) one = one->next;
  snprintf(value, limit, "%s", one ? one->value : "");
  return report(SUCCESS, NULL, error, length);
}

int drmaa_set_vector_attribute(
  drmaa_job_template_t *template, const char *name, const char *values[], char *error,
  size_t length
) {
  int code = SUCCESS;
  if (!template || !name || !values || !is_in(vectors, name)) {
    return report(INVALID_ARGUMENT, NULL, error, length);
  }
  unset(template, name);
  for (; *values && code == SUCCESS; values++) code = set(template, name, *values);
  return report(code, NULL, error, length);
}

int drmaa_get_vector_attribute(
  drmaa_job_template_t *template, const char *name, drmaa_attr_values_t **values, char *error,
  size_t length
) {
  if (!template || !name || !is_in(vectors, name)) {
    return report(INVALID_ARGUMENT, NULL, error, length);
  }
  if (!(*values = calloc(1, sizeof **values))) return report(NO_MEMORY, NULL, error, length);
  for (pair *one = template->first; one; one = one->next) {
    if (!strcmp(one->name, name) && !add(*values, one->value)) {
      return report(NO_MEMORY, NULL, error, length);
    }
  }
  return report(SUCCESS, NULL, error, length);
}

static int names_of(const char *const *names, list **values, char *error, size_t length) {
  int ok = (*values = calloc(1, sizeof **values)) != NULL;
  for (; ok && *names; names++) ok = add(*values, *names);
  return report(ok ? SUCCESS : NO_MEMORY, NULL, error, length);
}

int drmaa_get_attribute_names(drmaa_attr_names_t **values, char *error, size_t length) {
  return names_of(scalars, values, error, length);
}

int drmaa_get_vector_attribute_names(drmaa_attr_names_t **values, char *error, size_t length) {
  return names_of(vectors, values, error, length);
}

int drmaa_get_next_attr_name(drmaa_attr_names_t *values, char *value, size_t length) {
  return next_of(values, value, length);
}
int drmaa_get_next_attr_value(drmaa_attr_values_t *values, char *value, size_t length) {
  return next_of(values, value, length);
}
int drmaa_get_next_job_id(drmaa_job_ids_t *values, char *value, size_t length) {
  return next_of(values, value, length);
}

static int count_of(list *values, int *size) {
  if (!values || !size) return INVALID_ARGUMENT;
  *size = values->count;
  return SUCCESS;
}
int drmaa_get_num_attr_names(drmaa_attr_names_t *values, int *size) {
  return count_of(values, size);
}
int drmaa_get_num_attr_values(drmaa_attr_values_t *values, int *size) {
  return count_of(values, size);
}
int drmaa_get_num_job_ids(drmaa_job_ids_t *values, int *size) { return count_of(values, size); }

void drmaa_release_attr_names(drmaa_attr_names_t *values) { free_list(values); }
void drmaa_release_attr_values(drmaa_attr_values_t *values) { free_list(values); }
void drmaa_release_job_ids(drmaa_job_ids_t *values) { free_list(values); }

/* Submits a job. `tasks` is the range of a bulk job, or empty for a single job. */
static int run(
  const drmaa_job_template_t *template, const char *tasks, list **ids, char *error, size_t length
) {
  buffer request = { 0 };
  if (!template) return report(INVALID_ARGUMENT, NULL, error, length);
  char *here = getcwd(NULL, 0);
  put_field(&request, "run");
  put_field(&request, tasks);
  put_field(&request, here ? here : "/");
  free(here);
  for (const pair *one = template->first; one; one = one->next) {
    put_field(&request, one->name);
    put_field(&request, one->value);
  }
  /* The client may have changed its environment since the session started. */
  for (char **one = environ; *one; one++) {
    put_field(&request, "env");
    put_field(&request, *one);
  }
  return call(&request, ids, error, length);
}

int drmaa_run_job(
  char *id, size_t limit, const drmaa_job_template_t *template, char *error, size_t length
) {
  list *ids;
  int code = run(template, "", &ids, error, length);
  if (code == SUCCESS) next_of(ids, id, limit);
  free_list(ids);
  return code;
}

int drmaa_run_bulk_jobs(
  drmaa_job_ids_t **ids, const drmaa_job_template_t *template, int first, int last, int step,
  char *error, size_t length
) {
  char tasks[64];
  snprintf(tasks, sizeof tasks, "%d-%d:%d", first, last, step);
  return run(template, tasks, ids, error, length);
}

int drmaa_control(const char *id, int action, char *error, size_t length) {
  static const char *const verbs[] = { "suspend", "resume", "hold", "release", "cancel" };
  buffer request = { 0 };
  list *reply;
  if (!id || action < 0 || action > 4) return report(INVALID_ARGUMENT, NULL, error, length);
  put_field(&request, verbs[action]);
  put_field(&request, id);
  int code = call(&request, &reply, error, length);
  free_list(reply);
  return code;
}

int drmaa_synchronize(
  const char *ids[], signed long seconds, int dispose, char *error, size_t length
) {
  list request = { 0 }, *reply = NULL;
  if (!ids) return report(INVALID_ARGUMENT, NULL, error, length);
  int ok = add(&request, "synchronize") && add(&request, dispose ? "dispose" : "keep");
  for (; ok && *ids; ids++) ok = add(&request, *ids);
  int code = ok ? call_until(&request, seconds, &reply, error, length) : NO_MEMORY;
  free_list(reply);
  for (int at = 0; at < request.count; at++) free(request.items[at]);
  free(request.items);
  return code;
}

/* The low 8 bits of `stat` are the exit code or signal; the higher bits are status flags. */
enum { EXITED = 1 << 8, SIGNALED = 1 << 9, ABORTED = 1 << 10, CORE_DUMPED = 1 << 11 };

int drmaa_wait(
  const char *id, char *ended, size_t limit, int *stat, signed long seconds,
  drmaa_attr_values_t **usage, char *error, size_t length
) {
  char *texts[] = { "wait", (char *) id };
  list request = { texts, 2, 0 }, *reply;
  char number[16];
  if (!id) return report(INVALID_ARGUMENT, NULL, error, length);
  int code = call_until(&request, seconds, &reply, error, length);
  if (code != SUCCESS) return code;
  if (ended) next_of(reply, ended, limit);
  else reply->next++;
  next_of(reply, number, sizeof number);
  if (stat) *stat = atoi(number);
  /* The remaining fields are the resource usage. */
  if (usage) *usage = reply;
  else free_list(reply);
  return code;
}

int drmaa_wifexited(int *is, int stat, char *error, size_t length) {
  *is = (stat & EXITED) != 0;
  return report(SUCCESS, NULL, error, length);
}
int drmaa_wexitstatus(int *code, int stat, char *error, size_t length) {
  *code = stat & EXITED ? stat & 255 : 0;
  return report(SUCCESS, NULL, error, length);
}
int drmaa_wifsignaled(int *is, int stat, char *error, size_t length) {
  *is = (stat & SIGNALED) != 0;
  return report(SUCCESS, NULL, error, length);
}
int drmaa_wtermsig(char *name, size_t limit, int stat, char *error, size_t length) {
#define NAMED(signal) [signal] = #signal
  static const char *const names[256] = {
    NAMED(SIGHUP), NAMED(SIGINT), NAMED(SIGQUIT), NAMED(SIGILL), NAMED(SIGTRAP), NAMED(SIGABRT),
    NAMED(SIGBUS), NAMED(SIGFPE), NAMED(SIGKILL), NAMED(SIGUSR1), NAMED(SIGSEGV), NAMED(SIGUSR2),
    NAMED(SIGPIPE), NAMED(SIGALRM), NAMED(SIGTERM), NAMED(SIGXCPU), NAMED(SIGXFSZ),
    NAMED(SIGVTALRM), NAMED(SIGPROF), NAMED(SIGPOLL), NAMED(SIGSYS)
  };
  int number = stat & SIGNALED ? stat & 255 : 0;
  if (names[number] || number == 0) snprintf(name, limit, "%s", number ? names[number] : "");
  else snprintf(name, limit, "SIG%d", number);
  return report(SUCCESS, NULL, error, length);
}
int drmaa_wcoredump(int *is, int stat, char *error, size_t length) {
  *is = (stat & CORE_DUMPED) != 0;
  return report(SUCCESS, NULL, error, length);
}
int drmaa_wifaborted(int *is, int stat, char *error, size_t length) {
  *is = (stat & ABORTED) != 0;
  return report(SUCCESS, NULL, error, length);
}

int drmaa_job_ps(const char *id, int *state, char *error, size_t length) {
  buffer request = { 0 };
  list *reply;
  if (!id || !state) return report(INVALID_ARGUMENT, NULL, error, length);
  put_field(&request, "ps");
  put_field(&request, id);
  int code = call(&request, &reply, error, length);
  if (code == SUCCESS) *state = atoi(reply->items[0]);
  free_list(reply);
  return code;
}

const char *drmaa_strerror(int code) { return messages[code < 0 || code > NO_MORE ? 1 : code]; }

static int named(char *text, size_t limit, char *error, size_t length) {
  snprintf(text, limit, "gridnode");
  return report(SUCCESS, NULL, error, length);
}
int drmaa_get_DRM_system(char *text, size_t limit, char *error, size_t length) {
  return named(text, limit, error, length);
}
int drmaa_get_DRMAA_implementation(char *text, size_t limit, char *error, size_t length) {
  return named(text, limit, error, length);
}
int drmaa_get_contact(char *text, size_t limit, char *error, size_t length) {
  const char *site = getenv("GRIDNODE_DIR");
  snprintf(text, limit, "%s", site ? site : "");
  return report(SUCCESS, NULL, error, length);
}
int drmaa_version(unsigned int *major, unsigned int *minor, char *error, size_t length) {
  *major = 1;
  *minor = 0;
  return report(SUCCESS, NULL, error, length);
}
