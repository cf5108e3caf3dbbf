// Waits for the leader token, takes it, and renames it while this process leads the site. The rules
// are in README.md.
//
// Invariants: the token changes only by a rename from its exact last name, and no name is used
// twice [FAILOVER-1]. A holder whose rename fails never renames again [FAILOVER-4].

import { codeOf, messageOf, Problem } from '../../system/failure.ts'
import type { FailoverPorts } from './ports.ts'
import {
  formatToken,
  free,
  holderProcess,
  leaderDirectory,
  newestToken,
  type TokenName,
} from './token-name.ts'

export interface LeaderToken {
  /** The name from which this process took the token. */
  readonly previous: TokenName
  current(): TokenName
  /** Confirms a synced commit [FAILOVER-2]. */
  confirm(commit: number): void
  /** Makes this generation's database the site's database [FAILOVER-8]. */
  adopt(commit: number): Promise<void>
  /** Frees the token. Call it after everything else is closed [FAILOVER-9]. Idempotent. */
  release(): void
}

export interface TakeOptions {
  readonly site: string
  /** Unique to this process. */
  readonly holder: string
  /** Number of consecutive polls without a change after which a held token is taken. */
  readonly afterSeconds: number
  /** What to do if another process is renaming the token [FAILOVER-12]. */
  readonly ifLed: 'wait' | 'refuse'
  /** Called after each poll that found a holder and did not take the token. */
  readonly onWait?: ((token: TokenName) => void) | undefined
  readonly signal?: AbortSignal | undefined
}

const beatMs = 1_000

/**
 * Returns once this process holds the token [FAILOVER-5].
 *
 * @throws Problem `locked`, `config` (there is no token) or `system`; the signal's reason
 */
export async function takeToken(ports: FailoverPorts, options: TakeOptions): Promise<LeaderToken> {
  const previous = await waitAndRename(ports, options)
  const token = holdToken(ports, options, previous)
  try {
    await ports.sync(leaderDirectory)
  } catch (error) {
    token.release()
    throw error
  }
  return token
}

export function missingToken(): Problem {
  return new Problem(
    'config',
    `${leaderDirectory}/ has no token. Stop all daemons of this site, and see ` +
      '"Recovery" in docs/admin/recovery.md',
  )
}

async function waitAndRename(ports: FailoverPorts, options: TakeOptions): Promise<TokenName> {
  const { site, afterSeconds, ifLed, signal } = options
  let last: string | undefined
  // Polls are counted instead of time, so a pause of the whole file system causes no takeover.
  let unchanged = 0
  for (; ; await ports.sleep(beatMs, signal)) {
    signal?.throwIfAborted()
    const token = newestToken(await ports.list(leaderDirectory))
    const name = token ? formatToken(token) : ''
    const hasMoved = last !== undefined && name !== last
    unchanged = name === last ? unchanged + 1 : 0
    last = name
    if (!token) {
      if (unchanged >= afterSeconds) throw missingToken()
      continue
    }
    const { machine } = holderProcess(token.holder)
    if (token.holder === free || unchanged >= afterSeconds) {
      if (!tryToTake(ports, options, token)) continue
      if (token.holder !== free) {
        ports.warn(`${machine} was silent for ${afterSeconds}s; taking over`)
      }
      return token
    }
    if (hasMoved && ifLed === 'refuse') {
      throw new Problem(
        'locked',
        `${machine} leads ${site}. Stop the standby first, then ${machine}`,
      )
    }
    options.onWait?.(token)
  }
}

function tryToTake(ports: FailoverPorts, options: TakeOptions, token: TokenName): boolean {
  try {
    ports.rename(pathOf(token), pathOf(successorOf(token, options.holder)))
    return true
  } catch (error) {
    // The listing was stale, or another process was faster.
    if (codeOf(error) === 'ENOENT') return false
    const message = `cannot take the leader token of ${options.site}: ${messageOf(error)}`
    if (options.ifLed === 'refuse') throw new Problem('system', message, error)
    ports.warn(message)
    return false
  }
}

function holdToken(ports: FailoverPorts, options: TakeOptions, previous: TokenName): LeaderToken {
  let current = successorOf(previous, options.holder)
  let state: 'held' | 'released' | 'lost' = 'held'
  const move = (change: Partial<TokenName>): void => {
    if (state !== 'held')
      throw new Problem('locked', `this process no longer leads ${options.site}`)
    const next = { ...current, ...change, beat: current.beat + 1 }
    try {
      ports.rename(pathOf(current), pathOf(next))
    } catch (error) {
      // There is no retry, because NFS may report a completed rename as failed.
      state = 'lost'
      beating.stop()
      ports.exit(
        `this process no longer leads ${options.site} and ends: ` +
          `${codeOf(error) || messageOf(error)}. Start it again; it will be the standby`,
      )
    }
    current = next
  }
  const beating = ports.every(beatMs, () => move({}))
  return {
    previous,
    current: () => current,
    confirm: (commit) => move({ commit }),
    async adopt(commit) {
      move({ database: current.generation, commit })
      await ports.sync(leaderDirectory)
    },
    release() {
      if (state !== 'held') return
      beating.stop()
      move({ holder: free })
      state = 'released'
    },
  }
}

function successorOf(token: TokenName, holder: string): TokenName {
  return { ...token, generation: token.generation + 1, beat: 0, holder }
}

function pathOf(token: TokenName): string {
  return `${leaderDirectory}/${formatToken(token)}`
}
