// Defines what the tracer knows about a thread and its current call.

typedef enum {
  RUNNING,
  // The thread will stop at the exit of its call.
  CHANGING, SUBSTITUTED, OBSERVED, INSERTED, PERMITTING,
  // See `transfer` in tracer.h.
  ARRIVING, ARRIVED,
} Phase;

// The stop that the tracer awaits at a call which the filter may allow.
typedef enum {
  NO_SEQUEL,
  // See restarts.h.
  RESTART, RESTART_EXIT,
  // See resolvers.h.
  SERVICES_EXIT, BEFORE_REQUEST, REQUEST,
} Sequel;

typedef struct Thread {
  struct Thread *chain;
  int tid, contended_stops;
  Phase phase;
  bool is_transferable, has_source, is_listing_deferred, is_illegal, may_be_rm, is_forced;
  Sequel sequel;
  // See restarts.h: the signals that a restarted call blocks, and what its exit restores.
  struct { __u64 ignored, mask; long argument, stack; } shield;
  // See signals.h.
  int outside_signal;
  // See connections.h: a new datagram socket that awaits its filter, and the filter that the process had.
  bool is_of_scheduler, lacks_route;
  int socket, watch, watch_attempts, cache_socket;
  long socket_stack;
  // The path that the thread has examined last, how often in a row, and how often before opening it.
  __u64 examined;
  int examinations, examinations_before_open;
  // Identifies the name that `target` has, while only queries for extended attributes have followed.
  __u64 resolved;
  bool is_repeating;
  __u64 signal_mask;
  // The status that the call returns needs the home's change time.
  long status_address;
  // See logs.h.
  bool is_redirected;
  // See supply.h.
  int supply_pauses;
  long awaited_stub_stack;
  bool has_emptied_stub, shows_stub;
  // See layers.h.
  const Fact *layer_entry;
  // See modes.h.
  bool has_seen_own_mode, opens_shown_mode;
  int requested_mode;
  int filter_attempts;
  Action action;
  long flags, result;
  // See linked.h: how often the call has waited, and what remains to be done at its exit.
  long attempts, waiting_stack;
  struct {
    Link *held[2], *shown;
    long address, names;
    bool is_emptied, has_other_argument, has_path;
  } linked;
  // The remaining fields are not cleared for a new thread.
  Registers entry;
  Target target, source;
  Path deferred_listing, illegal_program, awaited_stub;
} Thread;
