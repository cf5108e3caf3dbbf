// Tests what the summary of another user's job reveals.

import { asSeen } from '../../../../node/views/jobs/visibility.ts'
import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite("another user's job")

t('[NAME-7] the reasons to stay, wait or return are private', () => {
  const reason = 'it reads /home/ada/patients.csv'
  const job = {
    job: 'aaaaaaaaaaaa',
    note: '',
    native: { id: '1', scheduler: 'slurm', away: '', staysBecause: reason },
    proxy: { id: '1', waitsBecause: reason, returnedBecause: reason },
  } as JobSummary
  const seen = (others: 'summary' | 'all') => {
    const reader = { user: 'bob', key: 'key', isAdmin: false, others }
    const { native, proxy } = asSeen(new Map(), reader, job)
    return [native!.staysBecause, proxy!.waitsBecause, proxy!.returnedBecause]
  }
  assert.equal(new Set(seen('all')), new Set([reason]))
  assert.equal(new Set(seen('summary')), new Set(['only its owner and operators see the reason']))
})
