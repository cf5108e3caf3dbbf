// Asks the site what it understands of a job that is being written. An answer is for the very text
// that was asked about: a job is never handed in as it was before the last change.

import type { DraftResponse } from '../../../http/api/drafts.ts'
import { plain } from '../shared/format.ts'

export interface DraftText {
  readonly script: string
  readonly fileName: string
  readonly args: string
  /** As they are typed; several are a line each. */
  readonly options: Readonly<Record<string, string>>
}

export interface Understanding {
  readonly of: DraftText
  readonly draft: DraftResponse
}

interface Way {
  readonly signal: AbortSignal
  ask(body: object): Promise<DraftResponse>
  /** Whether the error is what the site says. */
  isAnswer(error: unknown): boolean
  /** Between keystrokes, and before the site is asked again that did not answer. */
  readonly pauseMs?: number
}

export function isOf(last: Understanding | undefined, now: DraftText): boolean {
  return (
    last !== undefined &&
    last.of.script === now.script &&
    last.of.args === now.args &&
    last.of.fileName === now.fileName &&
    last.of.options === now.options
  )
}

/** Undefined when something was changed meanwhile. */
export async function understood(
  of: DraftText,
  { signal, ask, isAnswer, pauseMs = 300 }: Way,
): Promise<Understanding | undefined> {
  for (let waitMs = pauseMs; ; waitMs = Math.min(waitMs * 2, 30_000)) {
    await new Promise((resolve) => setTimeout(resolve, waitMs))
    if (signal.aborted) return undefined
    try {
      const draft = await ask(draftBody(of))
      return signal.aborted ? undefined : { of, draft }
    } catch (error) {
      if (signal.aborted) return undefined
      if (!isAnswer(error)) continue
      const faults = [{ line: 0, words: plain((error as Error).message) }]
      return { of, draft: { rows: [], faults, wrong: {}, notes: [], inputs: [] } }
    }
  }
}

/** Each as it would stand on the command line. */
export function saidOf(
  options: DraftText['options'],
): readonly { readonly name: string; readonly value: string }[] {
  return Object.entries(options)
    .flatMap(([name, typed]) => typed.split('\n').map((value) => ({ name, value: value.trim() })))
    .filter(({ value }) => value !== '')
}

/** What the site is asked about a job that is being written. */
export function draftBody({ script, fileName, args, options }: DraftText): object {
  const now = new Date()
  return {
    script,
    fileName,
    args,
    options: saidOf(options),
    now: {
      year: now.getFullYear(),
      month: now.getMonth() + 1,
      day: now.getDate(),
      hour: now.getHours(),
      minute: now.getMinutes(),
      second: now.getSeconds(),
    },
  }
}
