// Warns auditors that there is evidence against a site. The ledgers may still pass verification,
// because each contains only one of the conflicting statements.

import { LinkButton } from '../shared/controls.tsx'
import { sentence } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { Banner } from '../shared/status.tsx'

const pollIntervalMs = 60_000

/** Kinds of evidence that consist of two conflicting signed notes. */
const equivocations: ReadonlySet<string> = new Set(['fork_head', 'fork_leaf', 'double_number'])

/** @param hold whether all ledgers passed verification */
export function EvidenceWarning({ hold = false }: { hold?: boolean }): Rendered {
  const { value: rows = [] } = useResponse('GET /v1/evidence', { everyMs: pollIntervalMs })
  return (
    <>
      {rows.map(({ id, accused, kind, what }) => (
        <Banner
          key={id}
          tone="bad"
          title={`There is proof that ${accused} misbehaved`}
          actions={<LinkButton href={linkTo(`ledger/evidence/${id}`)}>View proof</LinkButton>}
        >
          It {sentence(what)}.{' '}
          {hold &&
            equivocations.has(kind) &&
            'Each ledger is still valid on its own, because it contains only one of the two ' +
              'conflicting statements.'}
        </Banner>
      ))}
    </>
  )
}
