/*
 * Implements the connection between libdrmaa.so and its helper process `gridnode-drmaa`, and the
 * lists and buffers that it uses. Requests and replies are lines of tab-separated fields, and a
 * reply starts with a DRMAA error number. Calls from multiple threads are serialized.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
  SUCCESS = 0, INTERNAL_ERROR = 1, NO_CONNECTION = 2, INVALID_ARGUMENT = 4, NO_SESSION = 5,
  NO_MEMORY = 6, INIT_FAILED = 10, ALREADY_ACTIVE = 11, EXIT_TIMEOUT = 23, NO_MORE = 25
};

static const char *const messages[] = {
  "Success", "Internal error", "The site is unreachable", "Not authorized", "Invalid argument",
  "No active session", "Out of memory", "Invalid contact string", "Invalid default contact string",
  "No default contact string", "Cannot start the session", "A session is already active",
  "Cannot close the session", "Invalid attribute format", "Invalid attribute value",
  "Conflicting attribute values", "Try again later", "The site rejected the job", "No such job",
  "The job is not suspended", "The job cannot be suspended", "The job cannot be held",
  "The job is not held", "Timed out", "No resource usage is available", "No more elements"
};

/* A growable string. `bad` is set permanently when an allocation fails. */
typedef struct { char *text; size_t length, capacity; int bad; } buffer;

/* A list of strings with a read cursor, used for names, values and ids. */
typedef struct list { char **items; int count, next; } list;
typedef list drmaa_attr_names_t, drmaa_attr_values_t, drmaa_job_ids_t;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int line = -1;
static pid_t session;
static buffer unread;

extern char **environ;

static void put(buffer *to, const char *bytes, size_t length) {
  if (to->length + length + 1 > to->capacity) {
    size_t capacity = (to->length + length + 1) * 2;
    char *text = to->bad ? NULL : realloc(to->text, capacity);
    if (!text) { to->bad = 1; return; }
    to->text = text;
    to->capacity = capacity;
  }
  memcpy(to->text + to->length, bytes, length);
  to->length += length;
  to->text[to->length] = 0;
}

/* Appends a field, encoding tabs, newlines and % as %XX. */
static void put_field(buffer *to, const char *value) {
  char code[4];
  if (to->length > 0) put(to, "\t", 1);
  for (; *value; value++) {
    unsigned char byte = (unsigned char) *value;
    if (byte >= 32 && byte != '%') { put(to, value, 1); continue; }
    snprintf(code, sizeof code, "%%%02X", byte);
    put(to, code, 3);
  }
}

static void decode(char *text) {
  char *to = text;
  unsigned int byte;
  while (*text) {
    if (*text == '%' && sscanf(text + 1, "%2x", &byte) == 1) { *to++ = (char) byte; text += 3; }
    else *to++ = *text++;
  }
  *to = 0;
}

static void free_list(list *one) {
  if (!one) return;
  for (int at = 0; at < one->count; at++) free(one->items[at]);
  free(one->items);
  free(one);
}

static int add(list *to, const char *text) {
  char **items = realloc(to->items, sizeof *items * (size_t) (to->count + 1));
  if (!items) return 0;
  to->items = items;
  if (!(items[to->count] = strdup(text))) return 0;
  to->count++;
  return 1;
}

static int next_of(list *one, char *value, size_t length) {
  if (!one || one->next >= one->count) return NO_MORE;
  snprintf(value, length, "%s", one->items[one->next++]);
  return SUCCESS;
}

static int report(int code, const char *more, char *error, size_t length) {
  const char *text = more && *more ? more : messages[code < 0 || code > NO_MORE ? 1 : code];
  if (error && length > 0) snprintf(error, length, "%s", code == SUCCESS ? "" : text);
  return code;
}

/* Reads one nonempty line into `unread.text`; returns its length, or 0 if the helper has exited. */
static size_t read_line(void) {
  char piece[4096];
  unread.length = 0;
  for (;;) {
    ssize_t got = recv(line, piece, sizeof piece, 0);
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return 0;
    put(&unread, piece, (size_t) got);
    if (unread.bad) return 0;
    /* A reply is one line, and the helper sends nothing unsolicited. */
    if (unread.text[unread.length - 1] != '\n') continue;
    unread.text[--unread.length] = 0;
    if (unread.length > 0) return unread.length;
  }
}

/* Describes how the helper has ended. It is not reaped, so that later calls report the same. */
static const char *helper_end(char *text, size_t length) {
  siginfo_t end;
  if (session == 0) return "Cannot start gridnode-drmaa";
  while (waitid(P_PID, (id_t) session, &end, WEXITED | WNOWAIT) < 0) {
    if (errno != EINTR) return "gridnode-drmaa has ended";
  }
  const char *how = end.si_code == CLD_EXITED ? "exited with status" : "was killed by signal";
  snprintf(text, length, "gridnode-drmaa %s %d", how, end.si_status);
  return text;
}

/* Sends a request. Returns the reply's error number, and stores its other fields as a list. */
static int call(buffer *request, list **reply, char *error, size_t length) {
  int code = NO_CONNECTION;
  char ended[64];
  const char *detail = NULL;
  list *fields = calloc(1, sizeof *fields);
  *reply = NULL;
  put(request, "\n", 1);
  pthread_mutex_lock(&lock);
  if (line < 0) code = NO_SESSION;
  else if (request->bad || !fields) code = NO_MEMORY;
  else {
    size_t sent = 0;
    while (sent < request->length) {
      ssize_t now = send(line, request->text + sent, request->length - sent, MSG_NOSIGNAL);
      if (now < 0 && errno == EINTR) continue;
      if (now <= 0) break;
      sent += (size_t) now;
    }
    if (sent == request->length && read_line() > 0) {
      char *rest = unread.text, *field;
      code = atoi(strsep(&rest, "\t"));
      while ((field = strsep(&rest, "\t"))) {
        decode(field);
        if (!add(fields, field)) code = NO_MEMORY;
      }
      if (fields->count > 0) detail = fields->items[0];
    } else if (unread.bad) code = NO_MEMORY;
    else if (sent == request->length || errno == EPIPE) detail = helper_end(ended, sizeof ended);
  }
  pthread_mutex_unlock(&lock);
  free(request->text);
  report(code, detail, error, length);
  if (code == SUCCESS) *reply = fields;
  else free_list(fields);
  return code;
}

/* Repeats a request while the reply is EXIT_TIMEOUT, until the caller's timeout expires. */
static int call_until(
  list *request, signed long seconds, list **reply, char *error, size_t length
) {
  struct timespec now, pause = { 0, 100 * 1000 * 1000 };
  clock_gettime(CLOCK_MONOTONIC, &now);
  double end = (double) now.tv_sec + (double) now.tv_nsec / 1e9 + (double) seconds;
  for (;;) {
    buffer text = { 0 };
    for (int at = 0; at < request->count; at++) put_field(&text, request->items[at]);
    int code = call(&text, reply, error, length);
    clock_gettime(CLOCK_MONOTONIC, &now);
    double left = end - (double) now.tv_sec - (double) now.tv_nsec / 1e9;
    if (code != EXIT_TIMEOUT || (seconds >= 0 && left <= 0)) return code;
    nanosleep(&pause, NULL);
    if (pause.tv_sec == 0) {
      pause.tv_nsec = pause.tv_nsec * 3 / 2;
      if (pause.tv_nsec >= 1000 * 1000 * 1000) { pause.tv_sec = 1; pause.tv_nsec = 0; }
    }
  }
}

/* Starts the helper from this library's directory. `contact` overrides the data directory. */
static pid_t start(const char *contact, int end) {
  Dl_info self;
  char path[4096], site[4096 + 16];
  if (!dladdr((void *) &start, &self)) return 0;
  const char *slash = strrchr(self.dli_fname, '/');
  int before = slash ? (int) (slash - self.dli_fname) : 1;
  snprintf(path, sizeof path, "%.*s/gridnode-drmaa", before, slash ? self.dli_fname : ".");
  int count = 0, kept = 0;
  while (environ[count]) count++;
  char **variables = calloc((size_t) count + 2, sizeof *variables);
  if (!variables) return 0;
  int other = contact && *contact;
  if (other) {
    snprintf(site, sizeof site, "GRIDNODE_DIR=%s", contact);
    variables[kept++] = site;
  }
  for (int at = 0; at < count; at++) {
    if (!other || strncmp(environ[at], "GRIDNODE_DIR=", 13)) variables[kept++] = environ[at];
  }
  posix_spawn_file_actions_t files;
  posix_spawnattr_t attrs;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, end, 0);
  posix_spawn_file_actions_adddup2(&files, end, 1);
  posix_spawnattr_init(&attrs);
  /* Only the client receives Ctrl-C. The helper exits when the connection closes. */
  posix_spawnattr_setflags(&attrs, POSIX_SPAWN_SETPGROUP);
  char *arguments[] = { path, NULL };
  pid_t child = 0;
  int failed = posix_spawn(&child, path, &files, &attrs, arguments, variables);
  posix_spawn_file_actions_destroy(&files);
  posix_spawnattr_destroy(&attrs);
  free(variables);
  return failed ? 0 : child;
}

/* A forked child has no session, because two readers of one socket would mix up replies. */
static void in_child(void) {
  if (line >= 0) close(line);
  line = -1;
  session = 0;
  pthread_mutex_init(&lock, NULL);
}

static void hang_up(void) {
  pthread_mutex_lock(&lock);
  if (line >= 0) close(line);
  line = -1;
  if (session > 0) while (waitpid(session, NULL, 0) < 0 && errno == EINTR);
  session = 0;
  pthread_mutex_unlock(&lock);
}
