// Defines why a host returns tasks without starting them [RUN-9] [DATA-6], and how the `reason` of
// a `void` statement expresses that.

import { refusalCodes } from '../jobs/run.ts'

export type RefusalCode = (typeof refusalCodes)[number]

export interface TaskRefusal {
  /** Absent for any other cause. */
  readonly refusal?: RefusalCode | undefined
  readonly detail: string
}

/** The reason of a `void` when no task was refused. Statements are permanent, so it never changes. */
export const nothingRan = 'nothing was run'

/** `never`: this request is at fault; `later`: a temporary limit; `site`: it may be misconfigured. */
export function refusalMeaning({ refusal }: TaskRefusal): 'never' | 'later' | 'site' {
  if (refusal === 'full') return 'later'
  return refusal === 'tooLarge' || refusal === 'rejected' ? 'never' : 'site'
}

/** Returns whether the task needs a source that its host cannot fetch. */
export function isSourceFailure({ refusal }: TaskRefusal): boolean {
  return refusal === 'source' || refusal === 'source_task'
}

/** A statement has one text for the code and the message: `CODE: MESSAGE`. */
export function voidReasonOf({ refusal, detail }: TaskRefusal): string {
  return refusal === undefined ? detail : `${refusal}: ${detail}`
}

export function readVoidReason(reason: string): TaskRefusal {
  const refusal = refusalCodes.find((code) => reason.startsWith(`${code}: `))
  return refusal ? { refusal, detail: reason.slice(`${refusal}: `.length) } : { detail: reason }
}
