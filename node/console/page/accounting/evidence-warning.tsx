// Warns auditors that there is evidence against a site. The ledgers may still pass verification,
// because each contains only one of the conflicting statements.

import type { EvidenceRow } from '../../../http/api/evidence.ts'
import { sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'

const pollIntervalMs = 60_000

/** Kinds of evidence that consist of two conflicting signed notes. */
const equivocations: ReadonlySet<string> = new Set(['fork_head', 'fork_leaf', 'double_number'])

/** @param hold whether all ledgers passed verification */
export function EvidenceWarning({ hold = false }: { hold?: boolean }): Shown {
  const { value: rows = [] } = useResponse<readonly EvidenceRow[]>('v1/evidence', pollIntervalMs)
  return (
    <ul class="findings">
      {rows.map(({ id, accused, kind, what }) => (
        <li class="critical" key={id}>
          <p>
            <b>There is proof that {accused} misbehaved:</b> it {sentence(what)}.{' '}
            <a href={linkTo(`ledger/evidence/${id}`)}>View proof</a>
            {hold && equivocations.has(kind) && (
              <>
                <br />
                Each ledger is still valid on its own: {accused} signed two conflicting statements,
                and each ledger contains only one of them.
              </>
            )}
          </p>
        </li>
      ))}
    </ul>
  )
}
