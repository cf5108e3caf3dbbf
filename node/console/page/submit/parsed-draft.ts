// Has the daemon parse the job that is being edited. Each response is tied to the exact text that
// was sent, so an outdated draft is never submitted.

import type { ResubmissionResponse, DraftResponse } from '../../../../protocol/api/drafts.ts'
import type { DraftBody } from '../../../../protocol/api/request-bodies.ts'
import { localZone } from '../../../system/local-zone.ts'
import { plain } from '../shared/format.ts'

export interface DraftText {
  readonly script: string
  readonly fileName: string
  readonly args: string
  /** Option values as typed; multiple values are on separate lines. */
  readonly options: Readonly<Record<string, string>>
  /** What an earlier job needed from a site. */
  readonly platform?: ResubmissionResponse['platform']
  /** The stored inputs of an earlier job. */
  readonly again?: (ResubmissionResponse['inputs'] & { readonly job: string }) | undefined
}

export interface ParsedDraft {
  readonly of: DraftText
  readonly draft: DraftResponse
}

interface DraftClient {
  readonly signal: AbortSignal
  ask(body: DraftBody): Promise<DraftResponse>
  /** Whether the error is a definite response from the daemon. */
  isAnswer(error: unknown): boolean
  /** Called when a request gets no response, and is about to be retried. */
  lost?(): void
  /** Debounce delay, and the initial delay before a retry. */
  readonly pauseMs?: number
}

export function isOf(last: Pick<ParsedDraft, 'of'> | undefined, now: DraftText): boolean {
  return (
    last !== undefined &&
    last.of.script === now.script &&
    last.of.args === now.args &&
    last.of.fileName === now.fileName &&
    last.of.platform === now.platform &&
    last.of.again === now.again &&
    last.of.options === now.options
  )
}

/** Requests the parsed draft. Returns undefined if the text changed in the meantime. */
export async function parseDraft(
  of: DraftText,
  { signal, ask, isAnswer, lost, pauseMs = 300 }: DraftClient,
): Promise<ParsedDraft | undefined> {
  for (let waitMs = pauseMs; ; waitMs = Math.min(waitMs * 2, 30_000)) {
    await new Promise((resolve) => setTimeout(resolve, waitMs))
    if (signal.aborted) return undefined
    try {
      const draft = await ask(draftBody(of))
      return signal.aborted ? undefined : { of, draft: asTyped(draft, of.script) }
    } catch (error) {
      if (signal.aborted) return undefined
      if (!isAnswer(error)) {
        lost?.()
        continue
      }
      const faults = [{ line: 0, words: plain((error as Error).message) }]
      return { of, draft: { rows: [], faults, wrong: {}, notes: [], inputs: [] } }
    }
  }
}

/** Adds the `#!` line that a job needs, so that plain commands can be typed. */
export function withShell(script: string): string {
  return script.startsWith('#!') ? script : `#!/usr/bin/env bash\n${script}`
}

/** Makes line numbers refer to the script without the line that `withShell` adds. */
function asTyped(draft: DraftResponse, script: string): DraftResponse {
  if (withShell(script) === script) return draft
  const shifted = <One extends { readonly line: number }>(all: readonly One[]): One[] =>
    all.map((one) => ({ ...one, line: Math.max(0, one.line - 1) }))
  const { rows, faults, notes } = draft
  return { ...draft, rows: shifted(rows), faults: shifted(faults), notes: shifted(notes) }
}

/** Returns the options as name and value pairs, as on the command line. */
export function optionList(
  options: DraftText['options'],
): readonly { readonly name: string; readonly value: string }[] {
  return Object.entries(options)
    .flatMap(([name, typed]) => typed.split('\n').map((value) => ({ name, value: value.trim() })))
    .filter(({ value }) => value !== '')
}

export function draftBody({
  script,
  fileName,
  args,
  options,
  again,
  platform,
}: DraftText): DraftBody {
  return {
    script: withShell(script),
    fileName,
    args,
    options: optionList(options),
    ...(again?.hasData && { earlier: again.job }),
    ...(platform && { platform }),
    now: localZone.localTimeOf(Date.now()),
  }
}
