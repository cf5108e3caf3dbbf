// Explains why the form cannot be submitted yet.

import type { DraftResponse } from '../../../../protocol/api/drafts.ts'
import { plain } from '../shared/format.ts'
import { isEmpty } from './dropped.ts'
import type { Form } from './form-state.ts'

interface FormStatus {
  readonly form: Form
  /** The daemon's response to the current text of the form, if it has arrived. */
  readonly draft: DraftResponse | undefined
  readonly isOffline: boolean
  /** Whether the page asks which file to run. */
  readonly isAsking: boolean
  /** Inputs that the script declares but that were not added. */
  readonly missing: readonly string[]
}

/** Returns undefined if the job can be submitted. */
export function blockerOf(
  { form, draft, isOffline, isAsking, missing }: FormStatus,
  labelOf: (option: string) => string,
): string | undefined {
  if (form.script.trim() === '') {
    if (isAsking) return 'Choose the file to run.'
    return isEmpty(form.dropped)
      ? 'Add a script or a project folder first.'
      : 'None of the files is a script. Add one, or type a command in the Script field.'
  }
  if (isEmpty(form.dropped) && (form.lost ?? form.gone))
    return 'Add the input files again, or choose to submit without them.'
  if (!draft) return isOffline ? 'The site is not responding; retrying.' : 'Checking the job…'
  const [option] = Object.keys(draft.wrong)
  if (option !== undefined) return `Correct the field “${plain(labelOf(option))}”.`
  const [fault] = draft.faults
  if (fault && fault.line > 0) return `Correct line ${fault.line} of the script.`
  if (!draft.job) return 'Correct the error shown above.'
  return missing[0] === undefined ? undefined : `Add the input ${plain(missing[0])}.`
}
