// The changes that an administrator can make to users: refunds, removal and erasure.

import { Field } from '../shared/controls.tsx'
import { plain, plural } from '../shared/format.ts'
import { call, currentSession, Refused } from '../shared/session.ts'
import { amountOf, post, ReasonInput, type Action } from './actions.tsx'

export const refund: Action = {
  title: 'Refund a job',
  label: 'Refund',
  content: (
    <>
      <p>
        Returns the cost of a job to the allocation that paid for it. The host keeps its payment.
      </p>
      <Field label="Job ID">
        <input name="job" required pattern="[0-9a-f]{1,12}" autocapitalize="none" />
      </Field>
      <Field label="Amount (cr)" hint="Leave empty to refund the entire cost.">
        <input name="amount" inputmode="decimal" />
      </Field>
      <Field label="Reason" hint="Recorded in the audit log.">
        <ReasonInput />
      </Field>
    </>
  ),
  run: (field) =>
    post('POST /v1/refunds', {
      body: {
        job: field('job'),
        reason: field('reason'),
        ...(field('amount') && { amount: amountOf(field('amount')) }),
      },
    }),
}

const ownAccountWarning = (user: string) =>
  user === currentSession()?.user && (
    <p>
      <b>This is your own account. You will be logged out.</b>
    </p>
  )

export function removeUser(user: string): Action {
  return {
    title: `Remove ${plain(user)}?`,
    label: 'Remove user',
    isDanger: true,
    content: (
      <>
        <p>
          This revokes all keys, browser sessions and API tokens of {plain(user)}. A user who can
          still log in to this machine or sign on can register again, so also remove that access.
        </p>
        {ownAccountWarning(user)}
        <label>
          <input type="checkbox" name="cancel" /> Also cancel the unfinished jobs
        </label>
      </>
    ),
    async run(field) {
      const body = { user, ...(field('cancel') && { cancel: 1 }) }
      const done = await call('POST /v1/people/forget', { body })
      if (done.openJobsTotal === 0) return done.detail
      const jobs = plural(done.openJobsTotal, 'unfinished job')
      return `${done.detail}; ${done.cancelled ? `cancelled ${jobs}` : `${jobs} not cancelled`}`
    },
  }
}

export function eraseUser(user: string): Action {
  return {
    title: `Erase the data of ${plain(user)}?`,
    label: 'Erase data',
    isDanger: true,
    content: (
      <>
        <p>
          This revokes the user’s keys, deletes the finished jobs with their results, and replaces
          the name with a pseudonym in reports. It cannot be undone.
        </p>
        {ownAccountWarning(user)}
        <Field label="Type the user name to confirm">
          <input name="name" required autocomplete="off" autocapitalize="none" />
        </Field>
      </>
    ),
    run(field) {
      if (field('name') !== user) throw new Refused('malformed', 'The name does not match.')
      return post('POST /v1/people/erase', { body: { user } })
    },
  }
}
