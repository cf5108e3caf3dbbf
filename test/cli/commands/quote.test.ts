// Tests `gridnode quote` with fixtures: the requests, the table, and the message when there is no
// quote.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { bidText } from '../../../cli/jobs/why-text.ts'
import type { PlanRow, QuotedSite, QuoteResponse } from '../../../protocol/api/quotes.ts'
import { startText } from '../../../protocol/api/text/start-text.ts'
import { assert, suite, type Context } from '../../harness.ts'
import {
  fixtureEpochMs,
  fixtureNode,
  run,
  type Answer,
  type FixtureNode,
  type Ran,
  type RunOptions,
} from '../fixture-node.ts'

const t = suite('gridnode quote')
const hourMs = 3_600_000
const localTime = new Date(fixtureEpochMs + 4 * hourMs).toString().slice(16, 21)

function plan(number: number, change: Partial<PlanRow> = {}): PlanRow {
  return {
    number,
    sites: [{ site: 'c.example', tasks: 8 }],
    startsEpochMs: fixtureEpochMs,
    doneEpochMs: fixtureEpochMs + 4 * hourMs,
    atMost: '96000000',
    ...change,
  }
}

const bid = (site: string, tasksMax: number): QuotedSite => ({
  site,
  verdict: 'bid',
  taskPrice: '12000000',
  slots: 2,
  tasksMax,
})
const unfit: QuotedSite = {
  site: 'a.example',
  verdict: 'unfit',
  reason: 'gpus',
  detail: 'a task wants 1 GPU, there are 0',
}

const answer: QuoteResponse = {
  key: 'ab'.repeat(32),
  madeEpochMs: fixtureEpochMs,
  tasks: 8,
  budget: '200000000',
  shown: 2,
  all: 6,
  plans: [
    plan(1, { usually: '62400000' }),
    plan(2, {
      sites: [
        { site: 'b.example', tasks: 4 },
        { site: 'c.example', tasks: 4 },
      ],
      atMost: '128000000',
      startsEpochMs: fixtureEpochMs + 4 * hourMs,
      best: true,
    }),
    plan(3, { atMost: '999000000' }),
  ],
  sites: [unfit, bid('b.example', 100), bid('c.example', 100)],
}

async function siteWith(ctx: Context, routes: Record<string, Answer>): Promise<FixtureNode> {
  const node = await fixtureNode(ctx, routes)
  writeFileSync(
    join(node.directory, 'train.sh'),
    '#!/bin/sh\n#GRID --array 1-8 --cores 4 --gpus 1 --walltime 2h --in data\n',
  )
  writeFileSync(join(node.directory, 'data'), 'x'.repeat(1_000))
  return node
}

async function quote(
  ctx: Context,
  told: QuoteResponse,
  ...args: string[]
): Promise<Ran & FixtureNode> {
  const node = await siteWith(ctx, { 'POST /v1/quotes': { json: told } })
  const said = ['quote', '--dir', node.directory, ...args, 'train.sh']
  const ran = await run(ctx, said, { cwd: node.directory, columns: 80 })
  return { ...ran, ...node }
}

t('shows the placement plans, and why other plans and sites are omitted', async (ctx) => {
  const { code, out, asked, directory } = await quote(ctx, answer, '--budget', '200')
  assert.equal(code, 0)
  assert.equal(
    out,
    `train.sh: parsed as #GRID

  OPTION    VALUE          FROM
  tasks     1-8 (8 tasks)  line 2: #GRID --array
  cores     4              line 2: #GRID --cores
  GPUs      1              line 2: #GRID --gpus
  walltime  2h             line 2: #GRID --walltime
  in        data           line 2: #GRID --in
  budget    200.00 cr      command line

8 tasks, each 4 cores, 1 GiB, 1 GPU, at most 2h
  #  SITES                  STARTS    DONE BY  AT MOST  TYPICAL
  1  c.example              now         ${localTime}    96.00    62.40
* 2  b.example + c.example  by ${localTime}    ${localTime}   128.00        -
4 other plans are more expensive, slower or spread over more sites (--all)
a.example is not eligible (gpus): a task wants 1 GPU, there are 0
to submit: gridnode submit --dir ${directory} --take 2 --budget 200 train.sh
`,
  )
  // No files or signatures are sent.
  assert.equal(
    asked.map(({ method, path }) => `${method} ${path}`),
    ['POST /v1/preflight/share', 'POST /v1/preflight', 'POST /v1/quotes'],
  )
  const { job } = JSON.parse(asked[1]!.text) as { job: Record<string, unknown> }
  assert.equal(
    [job['tasks'], job['budget'], job['inputs'], job['inputs_bytes']],
    ['1-8', '200000000', '', 1_000],
  )
})

t("--all shows every plan and site, and --json prints the daemon's response", async (ctx) => {
  const queue = { name: 'night', opensEpochMs: fixtureEpochMs + 4 * hourMs }
  const later = { site: 'c.example', epochMs: fixtureEpochMs + 4 * hourMs, about: '51200000' }
  const all = await quote(ctx, { ...answer, queue, later }, '--all')
  assert.match(
    all.out,
    `from ${localTime}, about 51.20 cr at c.example according to its price list:\n` +
      `  gridnode submit --dir ${all.directory} --begin ${localTime} train.sh\n`,
  )
  assert.match(all.out, /\n {2}3 {2}c\.example .* 999\.00 /)
  assert.match(all.out, `queue night opens at ${localTime}; prices are as of now`)
  const json = await quote(ctx, answer, '--json')
  assert.equal(JSON.parse(json.out), answer)
})

t('a start behind other jobs mentions backfill', async (ctx) => {
  const busy = { ...bid('b.example', 100), slots: 0, startInSeconds: 5_400 }
  const { out } = await quote(ctx, { ...answer, sites: [busy] })
  assert.match(out, 'if the job has to queue, backfill')
  assert.match(bidText(busy), /start in 1h30m or sooner by backfill$/)
  const start = { basis: 'scheduler', epochMs: hourMs } as const
  assert.match(startText(start, 0, String), /; backfill.* much sooner$/)
})

t('--all lists the files that only a batch command would send', async (ctx) => {
  const { directory } = await siteWith(ctx, { 'POST /v1/quotes': { json: answer } })
  const cwd = ctx.tmp()
  writeFileSync(join(cwd, 'diary'), 'private')
  for (const directive of ['#SBATCH -t 5', '#BSUB -W 5', '#$ -cwd', '#PBS -N a']) {
    writeFileSync(join(cwd, 'job.sh'), `#!/bin/sh\n${directive}\ntrue\n`)
    const shown = async (...args: string[]) =>
      (await run(ctx, ['quote', '--dir', directory, ...args, 'job.sh'], { cwd })).out
    assert.match(await shown(), "also offer the job's directory")
    assert.match(
      await shown('--all'),
      'directory: nothing\nsent only if the job opens it: diary, job.sh\n',
    )
  }
})

t('--dry-run shows the options and their defaults without requesting a quote', async (ctx) => {
  const { code, out, asked } = await quote(ctx, answer, '--dry-run')
  assert.equal([code, JSON.stringify(asked).includes('/v1/quotes')], [0, false])
  assert.match(out, /cores +4 +line 2: #GRID --cores\n {2}memory +1 GiB +default/)
})

t('explains why there is no plan, and suggests a fix', async (ctx) => {
  const none = { ...answer, plans: [], shown: 0, all: 0 }
  const alone = await quote(ctx, { ...none, sites: [unfit] })
  assert.equal(alone.code, 1)
  assert.match(alone.out, /#GRID --in\n\n$/)
  assert.match(
    alone.err,
    'no site can currently run the job: 1 site has too few GPUs\n' +
      '  a.example is not eligible (gpus)',
  )
  const spent = await quote(ctx, { ...none, budget: '20000000' }, '--budget', '30')
  assert.match(spent.err.replaceAll('\n', ' '), 'but only 20.00 cr of the allocation is left')
  const poor = await quote(ctx, { ...none, budget: '20000000' }, '--budget', '20')
  assert.match(
    poor.err.replaceAll('\n', ' '),
    /costs at least 96\.00 cr, but the budget is 20\.00 cr; increase it with --budget/,
  )
  const silent: QuotedSite = { site: 'd.example', verdict: 'silent' }
  const late = await quote(
    ctx,
    { ...none, sites: [bid('c.example', 9), silent] },
    '--deadline',
    '16:00',
  )
  assert.match(late.err, '\n  d.example did not respond\n')
  assert.match(
    late.err.replaceAll('\n', ' '),
    /no plan finishes all 8 tasks by .* a later --deadline/,
  )
  const dear = { ...bid('c.example', 2), reason: 'too_dear', detail: 'asks 2.40 a core-hour' }
  assert.match(
    (await quote(ctx, { ...none, sites: [dear] })).err,
    '1 site is too expensive\n  c.example, too expensive: asks 2.40 a core-hour',
  )
  const few = await quote(ctx, { ...none, sites: [bid('b.example', 3), bid('c.example', 2)] })
  assert.match(
    few.err.replaceAll('\n', ' '),
    /no three sites can run all 8 tasks: b\.example 3, c\.example 2\. Submit the job /,
  )
})

interface Submitter extends FixtureNode {
  submit(options: readonly string[], more?: RunOptions): Promise<Ran>
  /** Returns the constraints that were signed with the job. */
  signed(): Readonly<Record<string, unknown>>
}

/** Returns a fixture that offers plan 2, and reports the submitted job in this state. */
async function submitter(
  ctx: Context,
  state: string,
  now: QuoteResponse = answer,
): Promise<Submitter> {
  const job = 'abcdef012345'
  const routes: Record<string, Answer> = {
    'GET /v1/info': { json: { site: 'a.example' } },
    'POST /v1/quotes': { json: now },
    'POST /v1/jobs': { json: { job, already: false } },
    [`GET /v1/jobs/${job}`]: { json: { job, state, note: 'no plan; nothing ran' } },
  }
  const node = await siteWith(ctx, routes)
  const submit: Submitter['submit'] = (options, more) =>
    run(ctx, ['submit', '--dir', node.directory, ...options, 'train.sh'], {
      cwd: node.directory,
      env: { GRIDNODE_USER_KEY: join(node.directory, 'user.key') },
      ...more,
    })
  const none = await submit(['--take', '2'])
  assert.match(none.err.replaceAll('\n', ' '), /: gridnode quote .* train\.sh/)
  const { path } = node.asked.find((one) => one.path.startsWith('/v1/quotes/'))!
  routes[`GET ${path}`] = { json: answer }
  return {
    ...node,
    submit,
    signed() {
      const { text } = node.asked.findLast((one) => one.path === '/v1/jobs')!
      const { alter } = JSON.parse(text) as { alter: string }
      const { change } = JSON.parse(alter.split('\n')[1]!) as { change: Record<string, unknown> }
      return change
    },
  }
}

t(
  '[QUOTE-5] --take N submits the job with the sites, budget and completion time of plan N',
  async (ctx) => {
    const { submit, signed, asked } = await submitter(ctx, 'active')
    const taken = await submit(['--take', '2'])
    assert.equal([taken.code, taken.err], [0, ''])
    assert.match(taken.out, `budget 128.00 cr\n  b.example + c.example, done by ${localTime}\n`)
    // Four hours, a twentieth of them and a minute.
    assert.equal(signed(), {
      sites: ['b.example', 'c.example'],
      budget: '128000000',
      whole: 4.2 * 3_600 + 60,
    })
    // A quote with a different deadline has different plans.
    for (const time of ['now+2h', 'now+3h']) {
      assert.match((await submit(['--take', '2', '--deadline', time])).err, ': gridnode quote ')
    }
    const before = asked.length
    const wrong = await submit(['--take', '7'])
    assert.equal(
      [
        wrong.code,
        asked
          .slice(before)
          .map(({ path }) => path)
          .includes('/v1/jobs'),
      ],
      [2, false],
    )
    assert.match(wrong.err, "--take: expected 1 to 3, got '7'")
  },
)

t('--choose shows the plans, and prompts until the user selects a valid one', async (ctx) => {
  const { submit, signed } = await submitter(ctx, 'active')
  const asked = await submit(['--choose'], { typed: 'x\n9\n1\n', columns: 80 })
  assert.equal(asked.code, 0, asked.err)
  assert.match(asked.err, '* 2  b.example + c.example')
  assert.equal(asked.err.match(/expected 1 to 3; /g)?.length, 2)
  assert.equal(signed()['sites'], ['c.example'])
  assert.equal((await submit(['--choose'], { typed: '\n' })).code, 0)
  assert.equal(
    signed()['sites'],
    ['b.example', 'c.example'],
    'the default is the plan that the policy prefers',
  )
  assert.match((await submit(['--choose'], { typed: '' })).err, 'the job was not submitted')
  const piped = await submit(['--choose'])
  assert.equal(piped.code, 2)
  assert.match(
    piped.err.replaceAll('\n', ' '),
    /requires a terminal on standard input; run gridnode quote .*--take N/,
  )
})

t('reports what has changed when a plan is no longer available', async (ctx) => {
  const plans = answer.plans.map((one) =>
    one.number === 2 ? { ...one, atMost: '141000000' } : one,
  )
  const dearer = await submitter(ctx, 'expired', { ...answer, plans })
  const said = await dearer.submit(['--take', '2', '--json'])
  assert.equal(said.code, 1)
  const { error } = JSON.parse(said.err) as { error: { code: string; message: string } }
  assert.equal(error.code, 'dearer')
  assert.match(
    error.message,
    'b.example and c.example now charge 141.00 cr, but the selected plan was 128.00 cr. ' +
      'The job did not run and was not charged. To accept the new price: gridnode submit ',
  )
  const refusal: QuotedSite = {
    site: 'b.example',
    verdict: 'refused',
    reason: 'draining',
    detail: 'it takes no new work',
  }
  const gone = await submitter(ctx, 'expired', {
    ...answer,
    plans: [plan(1)],
    sites: [refusal, bid('c.example', 9)],
  })
  assert.match(
    (await gone.submit(['--take', '2'])).err.replaceAll('\n', ' '),
    new RegExp(
      'b\\.example no longer bids: it takes no new work\\. The job did not run.* ' +
        'Alternative plan: .*--take 1',
    ),
  )
})
