// Describes the handling of a job for `quote`, `status` and the submission.

import { uncheckedRows, type Handling } from './handling.ts'

export const atHomeTexts: Readonly<Record<Handling['atHome'], string>> = {
  native: "the job enters this cluster's queue",
  translated: "the job enters this cluster's queue, in a script for its scheduler",
  in_place: 'at this site, the job runs in your directory',
  copy: 'at this site, the job runs in a copy of its files',
  never: 'the job runs only at other sites',
}

const ifInvalidTexts: Readonly<Record<Handling['ifInvalid'], string>> = {
  run_at_home: 'a run in a copy is checked for missed files, and repeated here if it is invalid',
  fail: 'a run in a copy is checked for missed files, and fails with exit code 79 if it is invalid',
}

export function checkText({ unchecked, ifInvalid }: Handling): string {
  if (unchecked === undefined) return ifInvalidTexts[ifInvalid]
  return `the job is not checked for missed files, because ${uncheckedRows[unchecked].reason}`
}

/** Returns what a submission must say about the check, if anything. */
export function uncheckedNote(handling: Handling): string | undefined {
  const { unchecked } = handling
  return unchecked && !('isQuiet' in uncheckedRows[unchecked]) ? checkText(handling) : undefined
}
