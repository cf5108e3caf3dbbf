// Tests the deadline of a job: it is signed separately from the job and only for its home, and an
// invalid one is rejected with a clear message.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { readJob } from '../../../protocol/rules/jobs/job.ts'
import { readRequest, type JobRequest } from '../../../protocol/rules/jobs/request.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { fixtureNode, run, type FixtureNode, type Ran } from '../fixture-node.ts'

const t = suite('job constraints')
const site = 'a.example' as SiteName

async function bench(ctx: Context, more: object = {}): Promise<FixtureNode> {
  return await fixtureNode(ctx, {
    'GET /v1/info': { json: { site, ...more } },
    'POST /v1/jobs': (asked) => {
      const { job } = asked.text.startsWith('{')
        ? (JSON.parse(asked.text) as { job: string })
        : { job: asked.text }
      return { json: { job: assert.accepted(readJob(job)).id, already: false } }
    },
  })
}

const submit = (ctx: Context, { directory }: FixtureNode, ...args: readonly string[]) =>
  run(ctx, ['submit', '--dir', directory, ...args, '--', 'true'])

function wished(node: FixtureNode): JobRequest {
  const asked = node.asked.findLast(({ method }) => method === 'POST')!
  const { job, alter } = JSON.parse(asked.text) as { job: string; alter: string }
  const body = JSON.parse(alter.split('\n')[1]!) as { at: number }
  const read = assert.accepted(readRequest(alter, { site, from: site, nowMs: body.at }))
  const signed = assert.accepted(readJob(job))
  assert.equal([read.verb, read.job, read.key], ['alter', signed.id, signed.document.key])
  assert.equal('deadline_ms' in signed.document, false)
  return read
}

t("[JOB-13] a deadline is sent in a separate request that the job's owner signs", async (ctx) => {
  const node = await bench(ctx)
  const ran = await submit(ctx, node, '--deadline', 'now+2hours', '--start-by', 'now+90')
  assert.equal([ran.code, ran.err], [0, ''])
  assert.match(ran.out, /, started by (... )?\d\d:\d\d, done by (... )?\d\d:\d\d\n$/)
  const { at, change } = wished(node)
  assert.ok(Math.abs(change!.deadline_ms! - at - 7_200_000) < 60_000, 'in two hours')
  assert.ok(Math.abs(change!.start_by_ms! - at - 90_000) < 60_000, 'in 90 seconds')
  const late = await submit(ctx, node, '--deadline', 'now+2hours', '--late', 'finish')
  assert.match(late.out, /, done by .*, or later\n$/)
  assert.equal(wished(node).change!.late, 'finish')
  const ceiling = ['--at-most', 'core-hour=2.5', '--sites-max', '1']
  assert.match((await submit(ctx, node, ...ceiling)).out, /, bids up to 2\.50 per core-hour\n$/)
  assert.equal(wished(node).change, {
    at_most: { core_hour: microcredits(2_500_000n) },
    sites_max: 1,
  })
})

t('a dry run shows the constraints', async (ctx) => {
  const node = await bench(ctx)
  const { code, out } = await submit(ctx, node, '--dry-run', '--at-most', 'task=1')
  const shown = JSON.parse(out) as Record<string, unknown>
  assert.equal([code, shown['at_most'], shown['budget']], [0, { task: '1000000' }, '100000000'])
})

t('an invalid constraint is a usage error, and no job is submitted', async (ctx) => {
  const node = await bench(ctx)
  const says = async (words: RegExp, ...args: readonly string[]): Promise<void> => {
    const ran: Ran = await submit(ctx, node, ...args)
    assert.equal(ran.code, 2)
    assert.match(ran.err, words)
  }
  await says(/--deadline: 2020-01-20 12:00 is in the past/, '--deadline', '2020-01-20T12:00')
  await says(/--deadline: expected a time such as now\+1hour/, '--deadline', 'soon')
  await says(/--sites-max: expected 1, 2 or 3, got '4'/, '--sites-max', '4')
  await says(
    /--at-most: expected a price in credits per task, core-hour, .*, got 'cpu=2'/,
    '--at-most',
    'cpu=2',
  )
  await says(/--late requires --deadline or --start-by/, '--late', 'end')
  assert.equal(
    node.asked.filter(({ method, path }) => method === 'POST' && path !== '/v1/preflight/share'),
    [],
  )
})

t(
  'notification options are sent with the job only if the site sends notifications',
  async (ctx) => {
    const options = ['--notify', 'fail,end', '--notify-to', 'ada@uni.example']
    const node = await bench(ctx, { tellsOwners: true })
    const ran = await submit(ctx, node, ...options)
    assert.equal([ran.code, ran.err], [0, ''])
    assert.equal(wished(node).change, { notify: ['end', 'fail'], notify_to: 'ada@uni.example' })
    const silent = await bench(ctx)
    const said = await submit(ctx, silent, ...options)
    assert.equal(said.code, 0)
    assert.match(said.err, 'this site does not send notifications')
    const posted = silent.asked.filter(({ path }) => path === '/v1/jobs')
    assert.equal(
      posted.map(({ text }) => text.startsWith('{')),
      [false],
      'only the job is sent',
    )
  },
)
