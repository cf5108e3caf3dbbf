// Defines the spool, through which a user's proxies, their agent and the service communicate. Each
// proxy has a directory, named by its job's ID:
//   start        the proxy's process ID, umask and flags, the script's path and its arguments
//   environment  the job's variables
//   signals      one line for each signal that the proxy has received, and with `+` if its child has
//   wake         a FIFO that the proxy reads while it lives
//   accepted     the agent has seen the job; contains the number of signals that it has handled
//   claim        a link to `agent`, which submits the job, or to `proxy`, which returns it
//   running      the job occupies cores at another site, for admission
//   limit        the time limit that the service is asked for, in minutes
//   requested    Slurm's time limit before the proxy itself asked for more
//   exit, done   the exit code, or -1 if the job has no outcome; the proxy has exited with it

/** What the service does for the owner of a forwarded job [ADMIT-14]. It is a line in `changes/ID`. */
export type Change =
  | `comment ${string}`
  | `limit ${number}`
  | 'requeue'
  | 'confine'
  | 'return'
  | 'start'

export const changeBytesMax = 2_048
