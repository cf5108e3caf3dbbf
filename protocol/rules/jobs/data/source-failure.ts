// Defines how a host reports a source that it cannot fetch [DATA-6]. The refusal's first word is a
// code, like those of scheduler refusals [RUN-9].

import { clip } from '../../../base/clip.ts'

/** The refusal of a task whose own sources did not fail, and the reason of the tranche's `void`. */
export const otherSourceFailed = 'source_other: a source of the tranche could not be fetched'

export function sourceRefusal(message: string): string {
  return clip(`source: ${message}`, 500)
}

/** Returns the message of a refusal for a failed source, or undefined for any other refusal. */
export function sourceFailureOf(detail: string): string | undefined {
  return codeOf(detail) === 'source' ? detail.slice('source:'.length).trim() : undefined
}

export function isOtherSourceFailure(detail: string): boolean {
  return codeOf(detail) === 'source_other'
}

function codeOf(detail: string): string {
  return detail.split(':', 1)[0]!
}
