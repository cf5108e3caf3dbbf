// Describes how a driver confines its tasks.

/** How tasks are confined when the driver runs them itself instead of through a scheduler. */
export interface Isolation {
  /** Mechanism that hides the daemon, other tasks and home directories from a task. */
  readonly sandbox: 'bubblewrap' | 'none'
  /** Reason why the sandbox is unavailable although bubblewrap is installed. */
  readonly sandboxFault?: string
  /** Mechanism that enforces a task's memory limit. */
  readonly memoryKeptBy: 'cgroups' | 'sampling'
  /** Guests can connect to other machines. */
  readonly connected: boolean
  /** Reason why they cannot although the configuration permits it. */
  readonly outboundFault?: string
  /** Kernel-enforced limit on a task's concurrent processes and threads. Undefined: unlimited. */
  readonly processesMax?: number
  /** Limit per process. */
  readonly openFilesMax?: number
  /** Limit per file. */
  readonly fileBytesMax?: number
}

/** What the administrator can do about `outboundFault`. */
export const outboundAdvice =
  "install slirp4netns 1.1 or later and iproute2, and let the daemon's account use /dev/net/tun " +
  'and user namespaces, or set scheduler.sandbox_network = false; then restart the daemon'
