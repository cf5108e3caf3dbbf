// Shows how the daemon parsed a script: its scheduler dialect, its resource request, and each
// unsupported line with the option that replaces it.

import type { DraftError, DraftResponse } from '../../../../protocol/api/drafts.ts'
import { Button } from '../shared/controls.tsx'
import { capitalized, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Details } from '../shared/layout.tsx'
import { optionButtonLabel, ownFields } from './submit-options.tsx'
import { draftSummary } from './submit-text.ts'

/** @param applyOption focuses the field of an option, or sets it to `value` */
export function ParsedDraftView({
  draft,
  toLine,
  applyOption,
}: {
  draft: DraftResponse | undefined
  toLine: (line: number) => void
  applyOption: (option: string, value?: string) => void
}): Rendered {
  if (!draft) {
    return <p class="note">The script’s resource request and estimated cost appear here.</p>
  }
  const line = (at: number): Rendered | string =>
    at === 0 ? (
      ''
    ) : (
      <>
        <button type="button" class="link" onClick={() => toLine(at)}>
          Line {at}
        </button>
        :{' '}
      </>
    )
  const rows = draft.rows.filter(({ what, from }) => !ownFields.has(what) && from === 'line')
  const text = draftSummary(draft)
  return (
    <>
      {text !== '' && <p class="answer">{text}</p>}
      {draft.faults.length > 0 && (
        <ul class="faults" role="alert">
          {draft.faults.slice(0, 20).map((fault) => (
            <li key={`${fault.line} ${fault.words}`} class="refusal">
              {line(fault.line)}
              {plain(fault.words)}
              <Fixes fault={fault} applyOption={applyOption} />
            </li>
          ))}
        </ul>
      )}
      {rows.length > 0 && (
        <Details
          rows={rows.map(({ what, value, line: at }) => [
            capitalized(what),
            <>
              {plain(value)}{' '}
              <span class="note">
                line {at}
                {isLogName(what, value) && `; in Results and downloads, this log is named ${what}`}
              </span>
            </>,
          ])}
        />
      )}
      {draft.notes.length > 0 && (
        <ul class="faults">
          {draft.notes.slice(0, 20).map((note) => (
            <li key={`${note.line} ${note.words}`} class="note">
              {line(note.line)}
              {plain(note.line === 0 ? note.words.replace(/^the /, 'The ') : note.words)}
            </li>
          ))}
        </ul>
      )}
    </>
  )
}

function isLogName(what: string, value: string): boolean {
  return what === 'stdout' || (what === 'stderr' && value !== 'with stdout')
}

/** Offers the portable options that can replace an unsupported line. */
function Fixes({
  fault: { answers = [] },
  applyOption,
}: {
  fault: DraftError
  applyOption: (option: string, value?: string) => void
}): Rendered {
  return (
    <span class="answers">
      {answers.map((option) => (
        <Button small key={option} onClick={() => applyOption(option)}>
          {optionButtonLabel(option)}
        </Button>
      ))}
      {answers.includes('require') && (
        <Button small onClick={() => applyOption('require', 'true')}>
          No special requirements
        </Button>
      )}
    </span>
  )
}
