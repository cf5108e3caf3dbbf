// That a member has lied stands on every page for auditors: ledgers may hold all the same, because
// each has one of the two texts.

import type { EvidenceRow } from '../../../http/api/jobs.ts'
import { sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useAnswer } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'

const lookEachMs = 60_000

/** Kinds of evidence that consist of two conflicting signed texts. */
const equivocations: ReadonlySet<string> = new Set(['fork_head', 'fork_leaf', 'double_number'])

/** @param hold all ledgers were checked, and none has a fault */
export function EvidenceWarning({ hold = false }: { hold?: boolean }): Shown {
  const { value: rows = [] } = useAnswer<readonly EvidenceRow[]>('v1/evidence', lookEachMs)
  return (
    <ul class="findings">
      {rows.map(({ id, accused, kind, what }) => (
        <li class="critical" key={id}>
          <p>
            <b>There is proof that {accused} has lied:</b> it {sentence(what)}.{' '}
            <a href={linkTo(`ledger/evidence/${id}`)}>See both texts</a>
            {hold && equivocations.has(kind) && (
              <>
                <br />
                Each ledger holds by itself all the same: {accused} signed two texts, and each
                ledger has only one of them.
              </>
            )}
          </p>
        </li>
      ))}
    </ul>
  )
}
