// The Governance page: the open motions with what each changes, and the current policy.

import type { SessionResponse } from '../../../../protocol/api/console.ts'
import type { FederationResponse } from '../../../../protocol/api/jobs.ts'
import type { OpenMotion } from '../../../../protocol/api/relations.ts'
import { votesText } from '../../../../protocol/rules/ledger/motion-text.ts'
import { shortId } from '../../../../protocol/rules/ledger/motion.ts'
import { post, useActions, type Action, type Ask } from '../admin/actions.tsx'
import { CommandFooter } from '../shared/components.tsx'
import { Button } from '../shared/controls.tsx'
import { capitalized, plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Details, PageHeader } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { Empty, Pending } from '../shared/status.tsx'

const pollIntervalMs = 5_000

const listed = (sites: readonly string[] = []): string => plain(sites.join(', '))
const nameOf = ({ id, isRecovery }: OpenMotion): string =>
  `${isRecovery ? 'recovery' : 'motion'} ${shortId(id)}`

export function Governance({ who }: { who: SessionResponse }): Rendered {
  const { value, error } = useResponse('GET /v1/federation', { everyMs: pollIntervalMs })
  const [ask, outcome] = useActions()
  if (!value) return <Pending title="Governance" error={error} />
  const { motions } = value.governance
  return (
    <>
      <PageHeader
        title="Governance"
        subtitle={`The policy of ${plain(value.name)}, and the motions to change it.`}
      />
      {outcome}
      {motions.map((motion) => (
        <MotionCard key={motion.id} motion={motion} who={who} ask={ask} />
      ))}
      <PolicyCard federation={value} />
      {motions.length === 0 && (
        <Empty title="No open motions" icon="list">
          A governor proposes one with <code>gridnode sites federation policy</code>.
        </Empty>
      )}
      <CommandFooter line="gridnode sites federation" />
    </>
  )
}

function PolicyCard({ federation }: { federation: FederationResponse }): Rendered {
  const { policy, founder, governance } = federation
  const { decision } = governance
  return (
    <Card title="Current policy" subtitle={decision && `Decision ${shortId(decision.id)}`}>
      <Details
        rows={[
          [
            'Governors',
            listed(decision?.governors) || `None: the founder, ${founder}, decides alone`,
          ],
          ['Votes required', decision?.threshold],
          ['Witnesses', listed(policy?.witnesses) || 'None'],
          ['Quorum of witnesses', policy?.quorum || undefined],
          ['Authorities', listed(policy?.authorities) || 'None'],
          ['Expelled', listed(decision?.expelled.map(({ site }) => site))],
          ['Excluded', listed(decision?.excluded)],
          ['Votes', decision && votesText(decision.votes, decision.votesUnrecorded)],
        ]}
      />
    </Card>
  )
}

function MotionCard({
  motion,
  who,
  ask,
}: {
  motion: OpenMotion
  who: SessionResponse
  ask: Ask
}): Rendered {
  const { needed, voters, votes, votesUnrecorded, awaitsVote } = motion
  return (
    <Card
      title={capitalized(nameOf(motion))}
      subtitle={`Needs ${plural(needed, 'vote')} from ${listed(voters)}`}
      actions={
        who.isAdmin && awaitsVote && <Button onClick={() => ask(vote(motion))}>Vote…</Button>
      }
    >
      <Details
        rows={[
          ['Changes', <Changes motion={motion} />],
          ['Admissions that stay valid', listed(motion.expelled.flatMap(({ kept }) => kept))],
          ['Votes', votesText(votes, votesUnrecorded)],
        ]}
      />
    </Card>
  )
}

function Changes({ motion: { changes = [] } }: { motion: OpenMotion }): Rendered {
  return (
    <ul>
      {changes.map((change) => (
        <li>{capitalized(plain(change))}</li>
      ))}
    </ul>
  )
}

function vote(motion: OpenMotion): Action {
  return {
    title: `Vote for ${nameOf(motion)}?`,
    label: 'Vote',
    isDanger: motion.isRecovery,
    content: (
      <>
        <Changes motion={motion} />
        <p>
          {motion.isRecovery
            ? `A recovery replaces the governors with ${listed(motion.governors)}, without their ` +
              'vote. Any member can propose ' +
              'one. Confirm it with the other administrators first: this vote cannot be withdrawn.'
            : "This replaces the site's vote for any competing motion."}
        </p>
      </>
    ),
    run: () => post('POST /v1/federation/vote', { body: { motion: motion.id } }).then(capitalized),
  }
}
