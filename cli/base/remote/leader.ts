// Handles a command in the data directory of a site with failover whose socket is dead: waits for
// a takeover on this machine, or names the machine that leads.

import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { CommandFailure, exitCodes } from '../failure.ts'
import { printable } from '../output.ts'
import type { SelectedSite } from '../site-selection.ts'

const pollMs = 250
const waitMsMax = 120_000
/** A live leader renames its token once a second. */
const stillMsMax = 5_000
/** A standby replaces its file every 10 s. */
const standbyAgeMsMax = 30_000

/** Returns the error that names the leader's machine, unless that is this one or there is none. */
export async function ledElsewhere(directory: string): Promise<CommandFailure | undefined> {
  // A daemon in a container has another host name, but its socket works.
  if ((await socketState(directory)) !== 'dead') return undefined
  const { describeLeader } = await import('../../../node/site/failover/status-files.ts')
  const machine = describeLeader(directory)?.otherMachine
  return machine === undefined ? undefined : ledBy(machine, directory)
}

function ledBy(machine: string, directory: string): CommandFailure {
  const message = `${siteOf(directory)} is led by ${machine}. Run this there`
  return new CommandFailure(exitCodes.unreachable, 'led_elsewhere', message)
}

/**
 * Returns true once the socket accepts connections, and false if no daemon is about to open it.
 *
 * @throws `led_elsewhere`
 */
export async function awaitLeader(
  { directory, terminal }: SelectedSite,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const { describeLeader, standbyName } =
    await import('../../../node/site/failover/status-files.ts')
  const startEpochMs = terminal.nowEpochMs()
  let [last, movedEpochMs, isAnnounced] = ['', startEpochMs, false]
  for (; terminal.nowEpochMs() - startEpochMs < waitMsMax; await terminal.sleep(pollMs, signal)) {
    const state = await socketState(directory)
    if (state !== 'dead') return state === 'open'
    const [token, now] = [describeLeader(directory), terminal.nowEpochMs()]
    const name = token?.name ?? last
    const hasMoved = last !== '' && name !== last
    last = name
    if (hasMoved) {
      movedEpochMs = now
      if (token?.otherMachine !== undefined) throw ledBy(token.otherMachine, directory)
    }
    const isStill = now - movedEpochMs >= stillMsMax
    const isVacant = name === '' || token?.isFree === true
    if (isStill && isVacant) return false
    if ((isStill || isVacant) && !isRecent(join(directory, standbyName), now)) return false
    if (isAnnounced || !(hasMoved || isStill)) continue
    isAnnounced = true
    await terminal.err.write(`${siteOf(directory)} changes its leader; waiting\n`)
  }
  return false
}

async function socketState(directory: string): Promise<'open' | 'dead' | 'denied'> {
  const socket = process.getBuiltinModule('node:net').connect(join(directory, 'node.sock'))
  return await new Promise<'open' | 'dead' | 'denied'>((resolve) => {
    socket.on('connect', () => resolve('open'))
    socket.on('error', ({ code }: NodeJS.ErrnoException) =>
      resolve(code === 'ENOENT' || code === 'ECONNREFUSED' ? 'dead' : 'denied'),
    )
  }).finally(() => socket.destroy())
}

function isRecent(path: string, nowEpochMs: number): boolean {
  const stats = statSync(path, { throwIfNoEntry: false })
  return stats !== undefined && nowEpochMs - stats.mtimeMs < standbyAgeMsMax
}

/** The configuration may be unreadable, or name the site in an included file. */
function siteOf(directory: string): string {
  try {
    const text = readFileSync(join(directory, 'gridnode.toml'), 'utf8')
    const name = /^\[site\](?:(?!^\[)[^])*?^name *= *["']([^"']+)/m.exec(text)?.[1]
    if (name !== undefined) return printable(name)
  } catch {
    // The directory identifies the site as well.
  }
  return `the site in ${directory}`
}
