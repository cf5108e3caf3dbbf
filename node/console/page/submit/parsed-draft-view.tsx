// What the site understands of a script: whose it is and what it asks for, and each line that has
// to be said otherwise, with the option that does.

import type { DraftFault, DraftResponse } from '../../../http/api/drafts.ts'
import { plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { ownFields, wayTo } from './submit-options.tsx'
import { understoodText } from './submit-text.ts'

/** @param answer goes to the field of an option, or fills it with `value` */
export function Understood({
  draft,
  toLine,
  answer,
}: {
  draft: DraftResponse | undefined
  toLine: (line: number) => void
  answer: (option: string, value?: string) => void
}): Shown {
  if (!draft) {
    return <p class="empty">Here you will see what the script asks for, and what it may cost.</p>
  }
  const line = (at: number): Shown | string =>
    at === 0 ? (
      ''
    ) : (
      <>
        <button type="button" class="link" onClick={() => toLine(at)}>
          line {at}
        </button>
        :{' '}
      </>
    )
  const rows = draft.rows.filter(({ what, from }) => !ownFields.has(what) && from === 'line')
  const text = understoodText(draft)
  return (
    <>
      {text !== '' && <p class="answer">{text}</p>}
      {draft.faults.length > 0 && (
        <ul class="faults" role="alert">
          {draft.faults.slice(0, 20).map((fault) => (
            <li key={`${fault.line} ${fault.words}`} class="refusal">
              {line(fault.line)}
              {plain(fault.words)}
              <Answers fault={fault} answer={answer} />
            </li>
          ))}
        </ul>
      )}
      {rows.length > 0 && (
        <dl class="facts">
          {rows.map(({ what, value, line: at }) => (
            <div key={what}>
              <dt>{what}</dt>
              <dd>
                {plain(value)} <span class="note">line {at}</span>
              </dd>
            </div>
          ))}
        </dl>
      )}
      {draft.notes.length > 0 && (
        <ul class="faults">
          {draft.notes.slice(0, 20).map((note) => (
            <li key={`${note.line} ${note.words}`} class="note">
              {line(note.line)}
              {plain(note.words)}
            </li>
          ))}
        </ul>
      )}
    </>
  )
}

/** Ways to say it for all sites. */
function Answers({
  fault: { answers = [] },
  answer,
}: {
  fault: DraftFault
  answer: (option: string, value?: string) => void
}): Shown {
  return (
    <span class="answers">
      {answers.map((option) => (
        <button type="button" class="plain" key={option} onClick={() => answer(option)}>
          {wayTo(option)}
        </button>
      ))}
      {answers.includes('require') && (
        <button type="button" class="plain" onClick={() => answer('require', 'true')}>
          nothing special is needed
        </button>
      )}
    </span>
  )
}
