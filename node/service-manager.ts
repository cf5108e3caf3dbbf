// Notifies systemd of startup, shutdown, status and liveness (sd_notify). Node has no Unix datagram
// sockets, so the messages are sent with `systemd-notify`.

import type { HealthResponse } from '../protocol/api/health.ts'
import { printable } from '../protocol/base/printable.ts'
import type { SiteHealth } from './monitoring/site-health.ts'
import { run } from './scheduler/processes/exec.ts'
import { clock, type Timer } from './system/clock.ts'
import { messageOf } from './system/failure.ts'

interface ServiceManager {
  /**
   * Sends a notification. Returns any error instead of throwing, so that the daemon keeps running.
   */
  notify(...lines: readonly string[]): Promise<string | undefined>
  /** Starts sending status updates, and keepalives within the watchdog interval. */
  watch(health: Pick<SiteHealth, 'isAlive' | 'check'>): void
  /** Starts sending keepalives for a standby, which has no health to check. */
  watchStandby(): void
  stop(): void
}

const timeoutMs = 30_000
const watchMsMax = 60_000

/**
 * Returns a client that does nothing unless a service manager requests notifications. Removes the
 * socket address from the environment, so that jobs cannot send notifications for the daemon.
 */
export function openServiceManager(env: NodeJS.ProcessEnv): ServiceManager {
  const { NOTIFY_SOCKET: socket, WATCHDOG_USEC: watchdog, PATH: path = '/usr/bin:/bin' } = env
  for (const name of ['NOTIFY_SOCKET', 'WATCHDOG_USEC', 'WATCHDOG_PID']) delete env[name]
  const watchMs = Math.min(watchMsMax, Number(watchdog ?? Infinity) / 2_000)
  let timer: Timer | undefined
  let lastStatus = ''
  const manager: ServiceManager = {
    watch(health) {
      if (!socket) return
      timer = clock.after(
        watchMs,
        () =>
          void report(health).finally(() => {
            if (timer) manager.watch(health)
          }),
      )
    },
    watchStandby() {
      if (!socket) return
      const lines = ['READY=1', ...(watchdog === undefined ? [] : ['WATCHDOG=1'])]
      timer = clock.every(watchMs, () => void manager.notify(...lines))
    },
    stop() {
      timer?.stop()
      timer = undefined
    },
    async notify(...lines) {
      if (!socket) return undefined
      try {
        const { code, stderr } = await run(['systemd-notify', ...lines], {
          timeoutMs,
          env: { NOTIFY_SOCKET: socket, PATH: path },
        })
        return code === 0 ? undefined : `systemd-notify failed (${code}): ${stderr.trim()}`
      } catch (error) {
        return messageOf(error)
      }
    },
  }
  const report = async (health: Pick<SiteHealth, 'isAlive' | 'check'>): Promise<void> => {
    const status = statusOf(await health.check())
    const lines = [
      // Before systemd 246 a message is lost if `systemd-notify` exits before it is read.
      ...(timer ? ['READY=1'] : []),
      ...(watchdog !== undefined && health.isAlive() ? ['WATCHDOG=1'] : []),
      ...(status === lastStatus ? [] : [`STATUS=${status}`]),
    ]
    if (lines.length > 0 && (await manager.notify(...lines)) === undefined) lastStatus = status
  }
  return manager
}

/** Formats the status line that `systemctl status` shows. */
function statusOf({ peersUp, peersKnown, findings }: HealthResponse): string {
  const [worst, ...more] = findings.filter(({ severity }) => severity !== 'info')
  const sites = `${peersUp} of ${peersKnown} other sites reachable`
  const isDrained = findings.some(({ check }) => check === 'drained')
  if (!worst) return `${sites}, ${isDrained ? 'drained' : 'healthy'}`
  return printable(
    `${sites}; ${worst.severity}: ${worst.text}${more.length > 0 ? ` (+${more.length})` : ''}`,
  )
}
