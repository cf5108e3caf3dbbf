// Runs the site's own program for prices and talks to it, a line of JSON for each question and each
// answer. The program is started once. One that ends, or that hangs, is started again.
//
// Invariants: each question gets one event, from an answer or from here; the core has a deadline of
// its own and takes no later one. The program gets none of the node's environment but the search
// path, the language and the time zone.

import { accessSync, constants, statSync } from 'node:fs'
import { clip } from '../../protocol/base/clip.ts'
import type { BidderQuestion } from '../../protocol/machine/model/effects.ts'
import type { BidderResponse } from '../../protocol/machine/model/events.ts'
import type { Loop } from '../loop/loop.ts'
import { spawnPiped, type Piped } from '../scheduler/processes/exec.ts'
import { clock, type Timer } from '../system/clock.ts'
import type { Logger } from '../system/logger.ts'
import { questionLine, readAnswer } from './bidder-protocol.ts'

export interface Bidder {
  ask(question: string, about: BidderQuestion): void
  /** Ends the program and starts this one; '': none. */
  use(program: string): void
  stop(): void
}

const boundsDefault = {
  /** Before one that has ended is started again. */
  pausesMs: [1_000, 5_000, 30_000, 60_000],
  /** A program that lets questions wait and answers none for so long is ended. */
  hangsMs: 10_000,
}
const questionsMax = 100
const lineBytesMax = 4_096

interface Running {
  readonly piped: Piped
  /** Questions without an answer, the oldest first. */
  readonly open: Map<number, string>
  rest: string
  watch: Timer | undefined
}

export function openBidder(
  parts: {
    readonly loop: Pick<Loop, 'push'>
    readonly logger: Logger
    readonly bounds?: typeof boundsDefault
  },
  first: string,
): Bidder {
  const { loop, logger, bounds: { pausesMs, hangsMs } = boundsDefault } = parts
  let program = ''
  let running: Running | undefined
  let again: Timer | undefined
  let ends = 0
  let whyAway = ''
  let last = 0

  const tell = (question: string, answer: BidderResponse): void =>
    loop.push({ kind: 'bidderAnswered', question, answer })

  const fail = (question: string, why: string): void => tell(question, { kind: 'nothing', why })

  const over = (one: Running, why: string): void => {
    one.watch?.stop()
    one.piped.kill()
    if (running === one) running = undefined
    for (const question of one.open.values()) fail(question, why)
    one.open.clear()
  }

  const start = (): void => {
    again = undefined
    const decoder = new TextDecoder()
    const words = new TextDecoder()
    const one: Running = {
      open: new Map(),
      rest: '',
      watch: undefined,
      piped: spawnPiped([program], {
        env: environment(),
        cwd: '/',
        onOutput: (bytes) => heard(one, decoder.decode(bytes, { stream: true })),
        onError: (bytes) => {
          for (const line of words.decode(bytes, { stream: true }).split('\n')) {
            if (line.trim() !== '') logger.warn('the program for prices says', { line })
          }
        },
        onExit: (code) => {
          const why = code === 127 ? 'it cannot be started' : `it ended with ${code}`
          if (running === one) ended(one, why)
        },
      }),
    }
    running = one
  }

  const ended = (one: Running, why: string): void => {
    over(one, why)
    whyAway = why
    const pauseMs = pausesMs[Math.min(ends, pausesMs.length - 1)]!
    ends += 1
    logger.warn('the program for prices is started again', { program, why, pauseMs })
    again = clock.after(pauseMs, start)
  }

  /** Nobody waits for a hanging program: the core has its deadline. It is only to end. */
  const watch = (one: Running): void => {
    one.watch?.stop()
    one.watch =
      one.open.size === 0
        ? undefined
        : clock.after(hangsMs, () => {
            if (running === one) ended(one, `it has answered nothing for ${hangsMs / 1_000} s`)
          })
  }

  const heard = (one: Running, text: string): void => {
    const lines = (one.rest + text).split('\n')
    one.rest = lines.pop() ?? ''
    if (one.rest.length > lineBytesMax) return ended(one, 'it wrote a line without an end')
    for (const line of lines) if (line.trim() !== '') answered(one, line)
  }

  const answered = (one: Running, line: string): void => {
    const { id, answer } = readAnswer(clip(line, lineBytesMax))
    // Programs answer in turn: what has no id is about the oldest question.
    const about = id ?? one.open.keys().next().value
    const question = about === undefined ? undefined : one.open.get(about)
    if (answer.kind === 'nothing') logger.warn('the program for prices is not understood', { line })
    if (about === undefined || question === undefined) return
    one.open.delete(about)
    if (answer.kind !== 'nothing') ends = 0
    watch(one)
    tell(question, answer)
  }

  const close = (why: string): void => {
    again?.stop()
    again = undefined
    if (running) over(running, why)
  }

  const use = (next: string): void => {
    close('it is started anew')
    program = next
    ends = 0
    if (program !== '') start()
  }

  use(first)
  return {
    ask(question, about) {
      if (!running) return fail(question, whyAway)
      if (running.open.size >= questionsMax) return fail(question, 'too many questions are open')
      running.open.set(++last, question)
      if (running.open.size === 1) watch(running)
      running.piped.write(new TextEncoder().encode(questionLine(last, about)))
    },
    use,
    stop: () => close('the node stops'),
  }
}

/** Why a config with this program does not do; undefined when it does. */
export function whyNotRun(program: string, key = 'market.bidder'): string | undefined {
  if (program === '') return undefined
  const mode = modeOf(program)
  if (mode === undefined) {
    return (
      `${key}: expected the absolute path of a program that can be run, got ` +
      JSON.stringify(program)
    )
  }
  // It runs as the user of the node, who may be root.
  return (mode & 0o002) === 0
    ? undefined
    : `${key}: everybody may change ${program}: chmod o-w ${program}`
}

/** Undefined for what cannot be run. */
function modeOf(path: string): number | undefined {
  try {
    accessSync(path, constants.X_OK)
    const found = statSync(path)
    return found.isFile() ? found.mode : undefined
  } catch {
    return undefined
  }
}

/** Python would keep answers back in a buffer; nobody should have to know that. */
function environment(): Record<string, string> {
  const kept = ['PATH', 'LANG', 'TZ'].flatMap((name) =>
    process.env[name] === undefined ? [] : [[name, process.env[name]]],
  )
  return { ...(Object.fromEntries(kept) as Record<string, string>), PYTHONUNBUFFERED: '1' }
}
