// Tests what the daemon adds to a job before it is signed: the default budget and the notes.

import { readDraft } from '../../../../node/api/submit/job-draft.ts'
import { preflight, withPreflight } from '../../../../node/api/submit/preflight.ts'
import { ok } from '../../../../protocol/base/outcome.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import type { NoticeConstraints } from '../../../../protocol/rules/jobs/constraints.ts'
import { assert, suite } from '../../../harness.ts'
import { federation } from '../../../protocol/machine/pair.ts'
import { jobWith } from '../../../sim/actors/users.ts'

const t = suite('job checks before submission')
const cr = (credits: number) => microcredits(BigInt(credits) * 1_000_000n)

function siteWith(domains: readonly string[], notifiesOwners = domains.length > 0) {
  const tariff = {
    task: cr(0),
    coreHour: cr(2),
    gibHour: cr(0),
    speedPermille: 1_000,
    loadFactorMaxPermille: 1_000,
  }
  const [, home] = federation(2, [{ defaultBudgetMax: cr(5_000), notifiesOwners }, { tariff }])
  return { self: home!.self, tables: home!.tables, mailDomains: () => domains }
}

t('a job from the web form gets the default budget, unless it sets one', () => {
  const site = siteWith([])
  const drafted = (directives: string) => {
    const { job, rows, notes } = withPreflight(
      site,
      readDraft(
        {
          script: `#!/bin/sh\n#GRID --cores 8 --walltime 15h ${directives}\n`,
          fileName: 'job.sh',
          args: '',
          options: [],
          now: { year: 2030, month: 1, day: 1, hour: 0, minute: 0, second: 0 },
        },
        {
          user: 'ada',
          key: '00'.repeat(32),
          site: {},
          home: { site: 'a.example', scheduler: 'slurm' },
          node: undefined,
          after: ok([]),
        },
      ),
    )
    const row = rows.find(({ what }) => what === 'budget')
    return [job?.document['budget'], row?.value, notes.some(({ words }) => words.includes('240'))]
  }
  assert.equal(drafted(''), ['240000000', '240.00 cr', true])
  assert.equal(drafted('--budget 9'), ['9000000', '9.00 cr', false])
})

t('warns of every notification address that the site will not send mail to', () => {
  const { document: job } = jobWith({})
  const notesOf = (site: ReturnType<typeof siteWith>, wishes: NoticeConstraints): string =>
    preflight(site, { job, wishes, hasBudget: true })
      .notes.map(({ text }) => text)
      .join('\n')
  const [mailing, silent] = [siteWith(['uni.example']), siteWith([])]
  const notify = ['end'] as const
  assert.equal(notesOf(mailing, { notify, notify_to: 'a@UNI.example' }), '')
  assert.match(
    notesOf(mailing, { notify, notify_to: 'a@x.example,b@uni.example,c@y.example' }),
    /^no mail is sent to a@x\.example, c@y\.example: /,
  )
  assert.equal(notesOf(mailing, { notify_to: 'a@uni.example' }), '')
  assert.match(notesOf(silent, { notify, notify_to: 'a@uni.example' }), 'this site sends no mail')
  assert.match(notesOf(silent, { notify }), 'this site sends no notifications')
  assert.equal(notesOf(siteWith([], true), { notify, notify_to: 'a@uni.example' }), '')
})
