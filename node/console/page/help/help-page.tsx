// A short introduction for users without a terminal. docs/user/README.md is the full guide.

import { shownStates, type ShownState } from '../../../../protocol/api/shown-state.ts'
import { FirstSteps } from '../overview/first-steps.tsx'
import type { Rendered } from '../shared/html.ts'
import { Card, Details, PageHeader } from '../shared/layout.tsx'
import { linkTo, type PageProps } from '../shared/route.ts'
import { ShortcutList } from '../shared/shortcuts.tsx'
import { StateBadge } from '../shared/status.tsx'

const meanings: Readonly<Record<ShownState, string>> = {
  pending:
    'Waits for its turn, a site, another job or its start time. The job shows the reason and its position in the queue.',
  held: 'Does not start until you release it.',
  'cannot run': 'No known site meets the job’s requirements. The job says what to change.',
  placing: 'Sites are bidding for the job.',
  queued: 'A site has accepted the job, and is fetching its files or waiting for free cores.',
  booked: 'A rental is confirmed, and waits for its start time.',
  running: 'At least one task is running.',
  suspended: 'Its tasks are paused until you resume them.',
  returning: 'The results are being copied back.',
  done: 'All tasks succeeded. The results are ready.',
  failed:
    'At least one task failed. The job shows the causes, and you can resubmit the failed tasks.',
  cancelled: 'You or an administrator stopped the job.',
  expired: 'The job could not start or finish within the time that you set.',
}

const limits = [
  ['Budget', 'The most that one job may cost. You can set it when you submit the job.'],
  ['Allocation', 'What a user or a project may spend in a period. The administrator sets it.'],
  ['Credit limit', 'The most that one site may owe another.'],
] as const

const terms = [
  ['Site', 'A cluster in the federation, with its own users and prices.'],
  ['Job', 'A script with its input files and the resources that it needs.'],
  ['Task', 'One run of the script. An array job has one task per index.'],
  ['Walltime', 'The time after which a task is stopped.'],
  ['Rental', 'Machines that are booked for a fixed period.'],
  ['Project', 'A group of users who charge their jobs to the same account.'],
  ['Site allocation', 'Credit granted to a whole site. A job uses it by naming it.'],
  ['Frozen', 'A site that receives no jobs, because there is proof that it misbehaved.'],
  ['Ledger', 'The signed record of what sites owe each other.'],
] as const

export function Help({ who }: PageProps): Rendered {
  return (
    <>
      <PageHeader
        title="Help"
        subtitle="gridnode runs your jobs on the clusters of a federation and returns the results."
      />
      <div class="grid">
        <div>
          {who.isAuditor ? (
            <Card title="Audit the federation">
              <p>
                <a href={linkTo('verify')}>Verify</a> checks the signatures and amounts of the
                ledgers in your browser. <a href={linkTo('ledger')}>Ledger</a> lists the entries of
                this site, and <a href={linkTo('accounts')}>Billing</a> its balances and invoices.
              </p>
            </Card>
          ) : (
            <Card title="Run a job">
              <FirstSteps />
            </Card>
          )}
          <Card title="Credits (cr)">
            <p>
              Costs are shown in credits, abbreviated cr. Credits are the unit in which sites
              account for each other’s work; gridnode transfers no money.
            </p>
            <p>
              Allocated cores, memory and GPUs are charged for the elapsed time, whether or not they
              are busy. Before a task starts, the price of its full walltime is reserved. The
              remainder is released when it ends.
            </p>
            <p>
              Jobs at your own site are free unless its administrator has set a charge. Ask the
              administrator if you need more credit.
            </p>
          </Card>
          <Card title="Spending limits">
            <Details rows={limits} />
          </Card>
          <Card title="Keyboard shortcuts">
            <ShortcutList />
          </Card>
        </div>
        <div>
          <Card title="Job states">
            <dl class="details">
              {shownStates.map((state) => (
                <div key={state}>
                  <dt>
                    <StateBadge state={state} />
                  </dt>
                  <dd>{meanings[state]}</dd>
                </div>
              ))}
            </dl>
          </Card>
          <Card title="Terms">
            <Details rows={terms} />
          </Card>
        </div>
      </div>
      <p class="note">
        On the command line, <code>gridnode help</code> lists the commands. You can{' '}
        <a href={linkTo('verify')}>verify the ledgers</a> in this browser.
      </p>
    </>
  )
}
