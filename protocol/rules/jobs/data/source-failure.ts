// Defines how a host reports a source that it cannot fetch [DATA-6]. The refusal's first word is a
// code, like those of scheduler refusals [RUN-9]: `source: MESSAGE` if every task needs the source,
// and `source: task N: MESSAGE` if only that task does.

import { clip } from '../../../base/clip.ts'

export interface SourceFailure {
  readonly message: string
  /** Whether every task of the job needs the source. */
  readonly isCommon: boolean
}

/** The refusal of a task whose own sources did not fail, and the reason of the tranche's `void`. */
export const otherSourceFailed = 'source_other: a source of the tranche could not be fetched'

const refusalSyntax = /^source: (task \d+: )?(.*)$/s

export function sourceRefusal(message: string, task?: number): string {
  return clip(`source: ${task === undefined ? '' : `task ${task}: `}${message}`, 500)
}

/** Parses the refusal for a failed source. Returns undefined for any other refusal. */
export function sourceFailureOf(refusal: string): SourceFailure | undefined {
  const [, task, message] = refusalSyntax.exec(refusal) ?? []
  return message === undefined ? undefined : { message, isCommon: task === undefined }
}

export function isOtherSourceFailure(refusal: string): boolean {
  return refusal.split(':', 1)[0] === 'source_other'
}
