// Follows a task's output. The end is loaded first, and earlier output on demand. A restarted task
// is read from its beginning.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { LogPart } from '../../../../../protocol/api/console.ts'
import { call, Refused } from '../../shared/session.ts'
import { whileVisible } from '../../shared/while-visible.ts'
import {
  bufferBytesMax,
  endOf,
  noText,
  startOf,
  withNewer,
  withOlder,
  type LogText,
} from './log-text.ts'

/** Number of bytes loaded initially from the end of the output. */
const lastBytes = 500_000
const pieceBytes = 256 * 1024
const waitSeconds = 25
const retryMs = 5_000

export interface Written {
  readonly text: LogText
  /** Whether the daemon has responded. */
  readonly isLoaded: boolean
  /** Whether output after `text` is not loaded, because the view is far from the end. */
  readonly isBehind: boolean
  /** Whether the output is complete. */
  readonly isOver: boolean
  /** Number of lines received since the output was opened. */
  readonly arrived: number
  readonly error?: Refused
}

export interface LogReader extends Written {
  /** While set, visible text is not evicted for new output. */
  hold(isHeld: boolean): void
  older(): void
  newer(): void
  toEnd(): void
}

const nothing: Written = {
  text: noText,
  isLoaded: false,
  isBehind: false,
  isOver: false,
  arrived: 0,
}

/** @param stream '' to read nothing */
export function useLog(job: string, task: string, stream: 'stdout' | 'stderr' | ''): LogReader {
  const key = `${job}/${task}/${stream}`
  const [written, setWritten] = useState<Written & { readonly key: string }>({ ...nothing, key })
  const reader = useRef<Reader>(undefined)
  useEffect(() => {
    if (stream === '') return undefined
    const stop = new AbortController()
    reader.current = openReader(
      (query, signal) =>
        call('GET /v1/view/jobs/:id/log', { id: job, query: { task, stream, ...query }, signal }),
      (now) => setWritten({ ...now, key }),
      stop.signal,
    )
    return () => stop.abort()
  }, [key])
  return {
    ...(written.key === key ? written : nothing),
    hold: (isHeld) => reader.current?.hold(isHeld),
    older: () => reader.current?.older(),
    newer: () => reader.current?.newer(),
    toEnd: () => reader.current?.toEnd(),
  }
}

type Reader = Pick<LogReader, 'hold' | 'older' | 'newer' | 'toEnd'>
type RequestPart = (
  query: { readonly from: number; readonly wait?: number; readonly count_lines?: 1 },
  signal: AbortSignal,
) => Promise<LogPart>

function openReader(
  requestPart: RequestPart,
  onChange: (written: Written) => void,
  stop: AbortSignal,
): Reader {
  let [now, run, isHeld, isLoading] = [nothing, '', false, false]
  /** Offset up to which the output is known; -N before the first response. */
  let known = -lastBytes
  const set = (part: Partial<Written>): void => {
    now = { ...now, ...part }
    if (!stop.aborted) onChange(now)
  }
  const begin = (from: number): void => {
    known = from
    now = { ...nothing, arrived: now.arrived }
  }
  const take = ({ from, bytes: sent, end }: LogPart): void => {
    const bytes = Uint8Array.fromBase64(sent)
    const isFirst = known < 0
    known = from + bytes.length
    const { text } = now
    const isNext = text.blocks.length === 0 || endOf(text) === from
    const hasCapacity = !isHeld || known - startOf(text) <= bufferBytesMax
    set({
      isLoaded: true,
      isOver: end,
      arrived: now.arrived + (isFirst ? 0 : bytes.filter((one) => one === 10).length),
      ...(isNext && hasCapacity
        ? { text: withNewer(text, from, bytes) }
        : { isBehind: now.isBehind || bytes.length > 0 }),
    })
  }
  const follow = async (signal: AbortSignal): Promise<void> => {
    while (!signal.aborted && !now.isOver) {
      const part = await whileVisible(
        document,
        (seen) => requestPart({ from: known, wait: waitSeconds }, seen),
        signal,
      )
      if (signal.aborted) return
      if (run !== '' && part.run !== run) begin(0)
      else take(part)
      run = part.run
    }
    await numberLines(signal)
  }
  /** The site can count the lines before the loaded text once the output is complete. */
  const numberLines = async (signal: AbortSignal): Promise<void> => {
    while (!signal.aborted && now.text.blocks.length > 0 && now.text.firstLine === undefined) {
      const from = startOf(now.text)
      const { linesBefore } = await requestPart({ from, count_lines: 1 }, signal)
      if (linesBefore === undefined) return
      if (startOf(now.text) === from) set({ text: { ...now.text, firstLine: linesBefore + 1 } })
    }
  }
  const followWithRetry = async (signal: AbortSignal): Promise<void> => {
    while (!signal.aborted) {
      try {
        return await follow(signal)
      } catch (error) {
        if (signal.aborted) return
        if (error instanceof Refused) return set({ error })
        await new Promise((resolve) => setTimeout(resolve, retryMs))
      }
    }
  }
  let reading = new AbortController()
  const start = (): void => {
    reading.abort()
    reading = new AbortController()
    void followWithRetry(AbortSignal.any([stop, reading.signal]))
  }
  /** Reads the bytes between two offsets. Returns fewer if the task was restarted. */
  const between = async (from: number, to: number): Promise<Uint8Array> => {
    const found = new Uint8Array(to - from)
    let length = 0
    while (from + length < to) {
      const part = await requestPart({ from: from + length }, stop)
      const bytes = Uint8Array.fromBase64(part.bytes).subarray(0, to - from - length)
      if (part.run !== run || bytes.length === 0) break
      found.set(bytes, length)
      length += bytes.length
    }
    return found.subarray(0, length)
  }
  const once = (work: () => Promise<void>): void => {
    if (isLoading) return
    isLoading = true
    // On failure the visible text stays, and the next scroll retries.
    work()
      .catch(() => {})
      .finally(() => (isLoading = false))
  }
  start()
  return {
    hold: (is) => void (isHeld = is),
    older: () =>
      once(async () => {
        const to = startOf(now.text)
        const from = Math.max(0, to - pieceBytes)
        if (to === 0) return
        const bytes = await between(from, to)
        if (startOf(now.text) !== to || bytes.length < to - from) return
        const text = withOlder(now.text, from, bytes)
        set({ text, isBehind: endOf(text) < known })
      }),
    newer: () =>
      once(async () => {
        const from = endOf(now.text)
        if (!now.isBehind) return
        const bytes = await between(from, Math.min(known, from + pieceBytes))
        if (endOf(now.text) !== from) return
        const text = withNewer(now.text, from, bytes)
        set({ text, isBehind: endOf(text) < known })
      }),
    toEnd() {
      isHeld = false
      if (!now.isBehind) return
      begin(-lastBytes)
      start()
    },
  }
}
