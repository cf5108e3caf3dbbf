// Tests the console's view of one job: the buffering and search of its output, the explanation of
// its placement, and its end notification.

import { stepsFrom } from '../../../node/console/page/jobs/failed-steps.ts'
import { finderOf, foundMax } from '../../../node/console/page/jobs/log/log-find.ts'
import {
  bufferBytesMax,
  endOf,
  linesIn,
  noText,
  startOf,
  withNewer,
  withOlder,
  type LogText,
} from '../../../node/console/page/jobs/log/log-text.ts'
import { describeRound } from '../../../node/console/page/jobs/placement/placement-text.ts'
import { policyRows } from '../../../node/console/page/jobs/placement/policies.ts'
import { endNotification } from '../../../node/console/page/jobs/task-text.ts'
import type { JobDetail, JobSummary, WhyRow } from '../../../protocol/api/jobs.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('job output and summaries in the console')

const textOf = ({ blocks }: LogText): string => blocks.map(({ text }) => text).join('')
const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)

t('output in chunks of any size is shown completely, in whole lines', () => {
  const text = Array.from({ length: 9_000 }, (_, line) => `${line} \u00fc \u{1f600}\n`).join('')
  const all = bytesOf(text)
  const sizes = [1, 39_999, 7, 8_191, 32_768, 300]
  let log = noText
  for (let [at, piece] = [0, 0]; at < all.length; piece++) {
    const to = Math.min(all.length, at + sizes[piece % sizes.length]!)
    const before = log.blocks
    log = withNewer(log, at, all.subarray(at, to))
    assert.ok(
      before.slice(0, -1).every((block, index) => log.blocks[index] === block),
      'only the last block changes',
    )
    at = to
  }
  assert.equal(textOf(log), text)
  assert.equal([startOf(log), endOf(log), linesIn(log.blocks)], [0, all.length, 9_000])
  assert.ok(log.blocks.length > 3 && log.blocks.every((block) => block.text.endsWith('\n')))
})

t('log text omits color sequences, and shows the last state of an overwritten line', () => {
  const shown = (text: string): string => textOf(withNewer(noText, 0, bytesOf(text)))
  assert.equal(shown('\u001b[31mred\u001b[0m\r\n10 %\r50 %\r'), 'red\n50 %')
  assert.equal(shown('a\u0007\u202eb\n'), 'a‹0007›‹202E›b\n')
  // The rest of the escape sequence arrives later.
  const half = withNewer(noText, 0, bytesOf('\u001b[3'))
  assert.equal(textOf(withNewer(half, 3, bytesOf('1mred'))), 'red')
})

t(
  'the page buffers at most 5 MB of a long output, and can reload evicted text at either end',
  () => {
    const line = `${'x'.repeat(99)}\n`
    const piece = bytesOf(line.repeat(2_500))
    const size = 40 * piece.length
    const from = 24 * piece.length + 50
    let log = withNewer(noText, from, piece.subarray(50))
    assert.equal(startOf(log) % 100, 0, 'the buffer starts with a whole line')
    for (let at = 25 * piece.length; at < size; at += piece.length) log = withNewer(log, at, piece)
    assert.ok(endOf(log) === size && endOf(log) - startOf(log) <= bufferBytesMax)
    while (startOf(log) > 0) {
      const to = startOf(log)
      const begin = Math.max(0, to - piece.length)
      log = withOlder(log, begin, bytesOf(line.repeat((to - begin) / 100)))
      assert.ok(startOf(log) < to && endOf(log) - startOf(log) <= bufferBytesMax)
    }
    const end = endOf(log)
    assert.ok(end < size, 'the newest text was evicted')
    log = withNewer(log, end, piece)
    assert.equal(endOf(log), end + piece.length)
    assert.ok(textOf(log) === line.repeat((endOf(log) - startOf(log)) / 100))
  },
)

t('the log search is literal and case-insensitive', () => {
  const { blocks } = withNewer(noText, 0, bytesOf('Error (1)\nno error\n'))
  assert.equal(finderOf('error')(blocks), [
    { from: 0, start: 0 },
    { from: 0, start: 13 },
  ])
  assert.equal(finderOf('r (1)')(blocks), [{ from: 0, start: 4 }])
  assert.equal(finderOf('')(blocks), [])
  const many = withNewer(noText, 0, bytesOf('a'.repeat(2 * foundMax)))
  assert.equal(finderOf('A')(many.blocks).length, foundMax)
})

t('links each task to the previous and the next failed task', () => {
  const rows = [3, 7, 9].map((task) => ({ task, state: task === 7 ? 'done' : 'failed' }))
  const job = { taskRows: rows, tasks: { failed: 2 } } as unknown as JobDetail
  assert.equal(
    [stepsFrom(job, 3), stepsFrom(job, 7), stepsFrom(job, 9)],
    [
      { after: 9, label: 'failed 1 of 2' },
      { before: 3, after: 9, label: '2 failed' },
      { before: 3, label: 'failed 2 of 2' },
    ],
  )
  const many = { ...job, tasks: { ...job.tasks, failed: 4_000 } }
  assert.equal(stepsFrom(many, 3).label, 'failed 1 of the first 2')
})

t("the notification at a job's end summarizes its outcome in one line", () => {
  const job = {
    job: '3f2a91c0b7d4',
    name: 'sweep',
    state: 'failed',
    note: 'exit code 3',
    tasks: { total: 1_000, failed: 3 },
  } as JobSummary
  assert.equal(endNotification(job), {
    title: 'sweep: 3 of 1,000 tasks failed',
    body: 'exit code 3',
  })
  assert.equal(endNotification({ ...job, name: '', state: 'done', note: 'all tasks are over' }), {
    title: '3f2a: done',
    body: '',
  })
})

t(
  'the auction summary explains why the top bidder won, and which sites got the remaining tasks',
  () => {
    const bid = (site: string, rank: number, rest: Partial<WhyRow>): WhyRow => ({
      site,
      verdict: 'bid',
      rank,
      slots: 7,
      completionInSeconds: 300,
      ...rest,
    })
    const round = {
      round: 1,
      openedEpochMs: 0,
      closedEpochMs: 1,
      policy: 'balanced',
      rows: [
        bid('birch', 2, { slots: 12, taskPrice: '6000000', awardedTasks: 12 }),
        bid('alder', 1, { taskPrice: '0', awardedTasks: 7 }),
        bid('cedar', 3, { taskPrice: '9000000', awardedTasks: 0, completionInSeconds: 200 }),
      ],
    }
    assert.equal(
      describeRound(round),
      'alder was awarded 7 of 19 tasks, its full capacity: it is free of ' +
        'charge. birch was awarded the other 12, at most 6.00 cr per task.',
    )
    assert.equal(
      describeRound({ ...round, rows: round.rows.slice(0, 1) }),
      'birch was awarded all 12 tasks: it was the only bidder, at most 6.00 cr per task.',
    )
    const equal = {
      ...round,
      rows: ['birch', 'cedar'].map((site, at) =>
        bid(site, at + 1, { slots: 4, taskPrice: '3000000', awardedTasks: 4 }),
      ),
    }
    assert.equal(
      describeRound(equal, 4),
      'birch was awarded 4 of the first 8 tasks, its full capacity: ' +
        'both bids were equal, at most 3.00 cr per task. cedar was awarded the other 4, ' +
        'at most 3.00 cr per task. 4 more tasks followed when slots became free.',
    )
    assert.equal(policyRows(round), [], 'all policies give the same result')
    const otherPolicies = [
      {
        policy: 'soonest',
        sites: [
          { site: 'cedar', tasks: 7 },
          { site: 'birch', tasks: 12 },
        ],
      },
    ]
    assert.equal(policyRows({ ...round, otherPolicies }), [
      {
        policy: 'balanced',
        isOwn: true,
        price: '72000000',
        seconds: 300,
        sites: [
          { site: 'birch', tasks: 12 },
          { site: 'alder', tasks: 7 },
        ],
      },
      {
        policy: 'soonest',
        isOwn: false,
        price: '135000000',
        seconds: 300,
        sites: otherPolicies[0]!.sites,
      },
    ])
  },
)
