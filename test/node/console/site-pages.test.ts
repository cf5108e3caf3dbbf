// Tests the administrator's pages: the effects of a drain and a reload, the list of members, and
// today's summary.

import { clockText } from '../../../node/console/page/shared/format.ts'
import { adminLogCsv, queueCsv } from '../../../node/console/page/sites/csv-exports.ts'
import {
  describeDrain,
  describeMembers,
  describeQueue,
  describeReload,
  describeStart,
  describeToday,
  healthHeadline,
  recordText,
  reliabilityText,
  routeText,
  secondsText,
  unavailableReason,
  versionOf,
} from '../../../node/console/page/sites/site-text.ts'
import type { Finding } from '../../../protocol/api/health.ts'
import type { OfferRow } from '../../../protocol/api/jobs.ts'
import { pointsText } from '../../../protocol/api/text/scheduling-text.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('administrator pages of the console')

t(
  "the site list shows each site's task and loss counts; a site's page explains its reliability score",
  () => {
    const counts = { tasks: 12, finished: 117, lost: 0 }
    const row = { site: 'b', standing: 502, ...counts, accepted: '12400000', refused: '0' }
    assert.equal(
      [
        row,
        { ...row, lost: 3, refused: '300000' },
        { ...row, finished: 0 },
        { ...row, standing: 0 },
      ].map(recordText),
      [
        '117 tasks, none lost',
        '120 tasks, 3 lost, 0.30 cr deducted',
        'No recent tasks',
        'Proven misbehavior',
      ],
    )
    assert.equal(
      reliabilityText(row),
      'Since the accounts were last reconciled, it ran 12 tasks for this site, for 12.40 cr, as agreed. ' +
        'Its score is 502 of 1000, which is not a success rate: a new site starts at 500, and the ' +
        'score rises with the value of its accepted work.',
    )
    assert.match(reliabilityText({ ...row, refused: '300000' }), 'after 0.30 cr was deducted')
    assert.match(reliabilityText({ ...row, standing: 0 }), 'evidence that this site misbehaved')
    assert.match(
      reliabilityText({ ...row, standing: 500, tasks: 0 }),
      'none since the accounts were last reconciled',
    )
  },
)

t('the health headline distinguishes a healthy, a drained and a faulty site', () => {
  const drained = { check: 'drained', severity: 'info' } as Finding
  const config = { check: 'config_file', severity: 'warning' } as Finding
  assert.equal(
    [
      healthHeadline({ state: 'ok', findings: [] }),
      healthHeadline({ state: 'ok', findings: [drained] }),
      healthHeadline({ state: 'warning', findings: [config, drained] }),
    ],
    [
      { tone: 'good', title: 'No problems found' },
      { tone: 'busy', title: 'Drained' },
      { tone: 'warn', title: 'Drained. Warning: 1 problem' },
    ],
  )
})

t("a peer's route, such as relay or tunnel, is shown only while the peer is connected", () => {
  assert.equal(
    [
      routeText({ state: 'up', route: 'relay', via: 'hub' }),
      routeText({ state: 'up', route: 'tunnel' }),
      routeText({ state: 'idle' }),
      routeText({ state: 'down' }),
    ],
    ['Relay: hub', 'Tunnel', 'On demand', 'None'],
  )
})

t(
  'the description of a site drain states how many running, queued and pending tasks it affects',
  () => {
    const lastEndEpochMs = 1_790_000_000_000
    const none = { site: 'a', running: 0, queued: 0, waiting: 0 }
    assert.equal(
      describeDrain({ ...none, running: 108, queued: 1, waiting: 1_214, lastEndEpochMs }).slice(
        0,
        3,
      ),
      [
        `108 tasks continue, the last until ${clockText(lastEndEpochMs)} at the latest.`,
        "1 task in the scheduler's queue also continues.",
        '1,214 pending tasks of local users will run at other sites or stay pending.',
      ],
    )
    assert.equal(
      describeDrain({ ...none, running: 1, lastEndEpochMs })[0],
      `1 task continues, until ${clockText(lastEndEpochMs)} at the latest.`,
    )
    assert.equal(describeDrain(none).length, 2)
    assert.equal(describeDrain(none)[0], 'No tasks are running here.')
  },
)

t('a reload lists the keys that take effect now and those that need a restart', () => {
  assert.equal(describeReload({ live: [], restart: [] }), 'The configuration is unchanged.')
  assert.equal(
    describeReload({ live: ['tariff.task'], restart: ['api.socket_mode'] }),
    'Applied: tariff.task. Takes effect after a restart: api.socket_mode.',
  )
})

t('a site that accepts guests only from a later time is not shown as drained', () => {
  const row = { own: false, up: true, coresPerTaskMax: 0 } as OfferRow
  const from = 1_790_000_000_000
  assert.equal(
    [row, { ...row, guestsFromEpochMs: from }, { ...row, coresPerTaskMax: 1 }].map(
      unavailableReason,
    ),
    ['drained', `from ${clockText(from)}`, undefined],
  )
})

t('the members page lists the sites that run another gridnode version', () => {
  assert.equal(
    [{ gridnode_version: '1.0.0' }, {}].map((attributes) => versionOf({ attributes })),
    ['1.0.0', '?'],
  )
  const [same, away, other] = [
    { site: 'b', version: '1.0.0' },
    { site: 'c', version: '?' },
    { site: 'd', version: '1.1.0' },
  ]
  assert.equal(
    describeMembers('1.0.0', [same, away]),
    'This site and 2 others are members. All whose version is known run gridnode 1.0.0.',
  )
  assert.match(describeMembers('1.0.0', [same]), 'All of them run gridnode 1.0.0.')
  assert.equal(
    describeMembers('1.0.0', [other]),
    'This site and one other are members. This site runs gridnode 1.0.0, d 1.1.0.',
  )
  assert.equal(describeMembers(undefined, [other, other]), 'This site and 2 others are members.')
})

t("the summary of today's earnings and tasks states that the day starts at midnight UTC", () => {
  const today = {
    fromEpochMs: Math.floor(Date.now() / 86_400_000) * 86_400_000,
    earned: '41200000',
    spent: '18050000',
    tasksOwn: 1_204,
    tasksOfOthers: 388,
    tasksLost: 2,
    tasksWaiting: 0,
    schedulerSeconds: 0,
  }
  const words = describeToday(today)
  assert.ok(
    words.startsWith('(since 00:00 UTC') &&
      words.endsWith(
        '): earned 41.20 cr, spent ' +
          '18.05 cr · 1,204 tasks for local users, 388 for other sites · 2 lost at their hosts',
      ),
    words,
  )
  assert.ok(describeToday({ ...today, tasksLost: 0 }).endsWith('388 for other sites'))
  assert.equal([0, 0.31, 12.2].map(secondsText), ['0.1\u00a0s', '0.3\u00a0s', '13\u00a0s'])
})

t('the queue shows when a job starts, and the components of its priority points', () => {
  const opensEpochMs = 1_790_000_000_000
  const row = { job: 'a', name: '', user: 'ada', tasks: 1, note: 'no site can run it', queue: 'q' }
  assert.equal([row, { ...row, opensEpochMs }].map(describeStart), [
    'no site can run it',
    `${clockText(opensEpochMs)}, when queue q opens`,
  ])
  assert.equal(
    [
      { jobs: 0, rows: [] },
      { jobs: 1, rows: [row] },
      { jobs: 9, rows: [row, { ...row, opensEpochMs }] },
    ].map(describeQueue),
    [
      'No jobs are pending.',
      '1 pending job with 1 task.',
      '9 pending jobs with 2 tasks in the first 2; 1 job in a closed queue.',
    ],
  )
  const parts = { queue: 0, owner: 200, waited: 1_440, priority: -50, used: 60 }
  assert.equal(
    pointsText({ ...row, points: 1_530, parts }),
    '1,530 = 200 user + 1,440 age − 50 priority − 60 fair share',
  )
  assert.equal(
    pointsText({
      ...row,
      points: 0,
      parts: { queue: 0, owner: 0, waited: 0, priority: 0, used: 0 },
    }),
    '0',
  )
  assert.equal(pointsText({}), '')
  assert.equal(
    pointsText({
      ...row,
      points: 50,
      parts: { ...parts, owner: 0, waited: 0, used: 0, priority: 50 },
    }),
    '50 (priority)',
  )
  assert.equal(describeStart({ ...row, note: 'waiting for an auction' }), 'waiting for an auction')
})

t('the admin log and the queue can be exported as CSV', () => {
  assert.equal(
    adminLogCsv([
      { epochMs: 0, who: 'ada', what: 'drain', entry: 7 },
      { epochMs: 0, who: '=b', what: 'undrain' },
    ])
      .split('\r\n')
      .slice(1),
    [
      '"1970-01-01T00:00:00.000Z","ada","gridnode drain",7',
      '"1970-01-01T00:00:00.000Z","\'=b","gridnode undrain",',
      '',
    ],
  )
  const row = { job: 'a1', name: 'n', user: 'ada', tasks: 3, note: 'waits', place: 1 }
  const parts = { queue: 1, owner: 2, waited: 3, priority: 4, used: 5 }
  const [head, plain, full] = queueCsv([
    row,
    { ...row, queue: 'q', points: 5, parts, opensEpochMs: 0, place: 2 },
  ]).split('\r\n')
  assert.equal(plain, '1,"a1","n","ada",3,"",,,,,,,"","waits"')
  assert.equal(full, '2,"a1","n","ada",3,"q",5,1,2,3,4,-5,"1970-01-01T00:00:00.000Z","waits"')
  assert.equal(head!.split(',').length, 14)
})
