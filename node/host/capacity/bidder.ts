// Runs the site's pricing program and exchanges one JSON line with it per request and per response.
// The program keeps running between requests, and is restarted if it exits or hangs.
//
// Invariants: each request produces exactly one event, from a response or from a failure; the state
// machine has its own deadline and ignores later events. The program inherits only the search path,
// the language and the time zone from the daemon's environment.

import { accessSync, constants, statSync } from 'node:fs'
import { clip } from '../../../protocol/base/clip.ts'
import type { BidderQuery } from '../../../protocol/machine/model/effects.ts'
import type { BidderResponse } from '../../../protocol/machine/model/events.ts'
import type { Loop } from '../../loop/loop.ts'
import { spawnPiped, type Piped } from '../../scheduler/processes/exec.ts'
import { clock, type Timer } from '../../system/clock.ts'
import type { Logger } from '../../system/logger.ts'
import { encodeBidderRequest, parseBidderResponse } from './bidder-protocol.ts'

export interface Bidder {
  ask(query: string, about: BidderQuery): void
  /** Stops the running program and starts `program`, unless that is empty. */
  use(program: string): void
  stop(): void
}

const defaultTimeouts = {
  /** Delays before successive restarts. */
  pausesMs: [1_000, 5_000, 30_000, 60_000],
  /** A program that has pending requests and does not respond for this long is killed. */
  hangsMs: 10_000,
}
const pendingMax = 100
const lineBytesMax = 4_096

interface Running {
  readonly piped: Piped
  /** Pending requests, oldest first. */
  readonly open: Map<number, string>
  rest: string
  watch: Timer | undefined
}

export function openBidder(
  parts: {
    readonly loop: Pick<Loop, 'push'>
    readonly logger: Logger
    readonly bounds?: typeof defaultTimeouts
  },
  first: string,
): Bidder {
  const { loop, logger, bounds: { pausesMs, hangsMs } = defaultTimeouts } = parts
  let program = ''
  let running: Running | undefined
  let restartTimer: Timer | undefined
  let exitCount = 0
  let downReason = ''
  let lastId = 0

  const report = (query: string, response: BidderResponse): void =>
    loop.push({ kind: 'bidderAnswered', question: query, answer: response })

  const fail = (query: string, why: string): void => report(query, { kind: 'nothing', why })

  const terminate = (one: Running, why: string): void => {
    one.watch?.stop()
    one.piped.kill()
    if (running === one) running = undefined
    for (const query of one.open.values()) fail(query, why)
    one.open.clear()
  }

  const start = (): void => {
    restartTimer = undefined
    const decoder = new TextDecoder()
    const stderrDecoder = new TextDecoder()
    const one: Running = {
      open: new Map(),
      rest: '',
      watch: undefined,
      piped: spawnPiped([program], {
        env: environment(),
        cwd: '/',
        onOutput: (bytes) => receive(one, decoder.decode(bytes, { stream: true })),
        onError: (bytes) => {
          for (const line of stderrDecoder.decode(bytes, { stream: true }).split('\n')) {
            if (line.trim() !== '') logger.warn('the pricing program wrote to stderr', { line })
          }
        },
        onExit: (code) => {
          const why = code === 127 ? 'it could not be started' : `it exited with code ${code}`
          if (running === one) scheduleRestart(one, why)
        },
      }),
    }
    running = one
  }

  const scheduleRestart = (one: Running, why: string): void => {
    terminate(one, why)
    downReason = why
    const pauseMs = pausesMs[Math.min(exitCount, pausesMs.length - 1)]!
    exitCount += 1
    logger.warn('restarting the pricing program', { program, why, pauseMs })
    restartTimer = clock.after(pauseMs, start)
  }

  /**
   * Kills a program that hangs. No call waits for this, because the state machine has its own
   * deadline.
   */
  const watch = (one: Running): void => {
    one.watch?.stop()
    one.watch =
      one.open.size === 0
        ? undefined
        : clock.after(hangsMs, () => {
            if (running === one) scheduleRestart(one, `it did not respond for ${hangsMs / 1_000} s`)
          })
  }

  const receive = (one: Running, text: string): void => {
    const lines = (one.rest + text).split('\n')
    one.rest = lines.pop() ?? ''
    if (one.rest.length > lineBytesMax)
      return scheduleRestart(one, 'it wrote a line that is too long')
    for (const line of lines) if (line.trim() !== '') handleResponse(one, line)
  }

  const handleResponse = (one: Running, line: string): void => {
    const { id, answer: response } = parseBidderResponse(clip(line, lineBytesMax))
    // Programs respond in order, so a response without an id belongs to the oldest request.
    const about = id ?? one.open.keys().next().value
    const query = about === undefined ? undefined : one.open.get(about)
    if (response.kind === 'nothing')
      logger.warn('invalid response from the pricing program', { line })
    if (about === undefined || query === undefined) return
    one.open.delete(about)
    if (response.kind !== 'nothing') exitCount = 0
    watch(one)
    report(query, response)
  }

  const close = (why: string): void => {
    restartTimer?.stop()
    restartTimer = undefined
    if (running) terminate(running, why)
  }

  const use = (next: string): void => {
    close('it is being restarted')
    program = next
    exitCount = 0
    if (program !== '') start()
  }

  use(first)
  return {
    ask(query, about) {
      if (!running) return fail(query, downReason)
      if (running.open.size >= pendingMax) return fail(query, 'too many requests are pending')
      running.open.set(++lastId, query)
      if (running.open.size === 1) watch(running)
      running.piped.write(new TextEncoder().encode(encodeBidderRequest(lastId, about)))
    },
    use,
    stop: () => close('the daemon is stopping'),
  }
}

/** Returns the reason why the program cannot be configured, or undefined if it can. */
export function checkProgram(program: string, key = 'market.bidder'): string | undefined {
  if (program === '') return undefined
  const mode = modeOf(program)
  if (mode === undefined) {
    return (
      `${key}: expected the absolute path of an executable file, got ` + JSON.stringify(program)
    )
  }
  // The program runs under the daemon's account, which may be root.
  return (mode & 0o002) === 0
    ? undefined
    : `${key}: ${program} is world-writable; run chmod o-w ${program}`
}

/** Returns the mode of an executable file, or undefined for any other path. */
function modeOf(path: string): number | undefined {
  try {
    accessSync(path, constants.X_OK)
    const found = statSync(path)
    return found.isFile() ? found.mode : undefined
  } catch {
    return undefined
  }
}

/** Returns the program's environment. Without PYTHONUNBUFFERED, Python would buffer responses. */
function environment(): Record<string, string> {
  const inherited = ['PATH', 'LANG', 'TZ'].flatMap((name) =>
    process.env[name] === undefined ? [] : [[name, process.env[name]]],
  )
  return { ...(Object.fromEntries(inherited) as Record<string, string>), PYTHONUNBUFFERED: '1' }
}
