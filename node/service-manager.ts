// Tells systemd when the site is up and when it stops, how it is, and that it lives (sd_notify).
// Node has no unix datagram sockets, so the program `systemd-notify` sends the messages.

import { printable } from '../protocol/base/printable.ts'
import type { HealthResponse } from './http/api/health.ts'
import type { SiteHealth } from './monitoring/site-health.ts'
import { run } from './scheduler/processes/exec.ts'
import { clock, type Timer } from './system/clock.ts'
import { messageOf } from './system/failure.ts'

export interface ServiceManager {
  /** Gives what went wrong: a node that runs is worth more than one that is announced. */
  tell(...lines: readonly string[]): Promise<string | undefined>
  /** From now on: that the node lives, within the time of the watchdog, and how the site is. */
  watch(health: Pick<SiteHealth, 'isAlive' | 'look'>): void
  stop(): void
}

const timeoutMs = 30_000
const watchMsMax = 60_000

/**
 * Does nothing where no service manager asks for messages. Takes its address out of the
 * environment, so that jobs cannot speak for the node.
 */
export function openServiceManager(env: NodeJS.ProcessEnv): ServiceManager {
  const { NOTIFY_SOCKET: socket, WATCHDOG_USEC: watchdog, PATH: path = '/usr/bin:/bin' } = env
  for (const name of ['NOTIFY_SOCKET', 'WATCHDOG_USEC', 'WATCHDOG_PID']) delete env[name]
  const watchMs = Math.min(watchMsMax, Number(watchdog ?? Infinity) / 2_000)
  let timer: Timer | undefined
  let told = ''
  const manager: ServiceManager = {
    watch(health) {
      if (!socket) return
      timer = clock.after(
        watchMs,
        () =>
          void look(health).finally(() => {
            if (timer) manager.watch(health)
          }),
      )
    },
    stop() {
      timer?.stop()
      timer = undefined
    },
    async tell(...lines) {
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
  const look = async (health: Pick<SiteHealth, 'isAlive' | 'look'>): Promise<void> => {
    const status = statusOf(await health.look())
    const lines = [
      // Before systemd 246 a message is lost if `systemd-notify` exits before it is read.
      ...(timer ? ['READY=1'] : []),
      ...(watchdog !== undefined && health.isAlive() ? ['WATCHDOG=1'] : []),
      ...(status === told ? [] : [`STATUS=${status}`]),
    ]
    if (lines.length > 0 && (await manager.tell(...lines)) === undefined) told = status
  }
  return manager
}

/** One line, as `systemctl status` shows it. */
function statusOf({ peersUp, peersKnown, findings }: HealthResponse): string {
  const [worst, ...more] = findings.filter(({ severity }) => severity !== 'info')
  const sites = `${peersUp} of ${peersKnown} other sites can be reached`
  const isDrained = findings.some(({ check }) => check === 'drained')
  if (!worst) return `${sites}, ${isDrained ? 'drained' : 'all is well'}`
  return printable(
    `${sites}; ${worst.severity}: ${worst.text}${more.length > 0 ? ` (+${more.length})` : ''}`,
  )
}
