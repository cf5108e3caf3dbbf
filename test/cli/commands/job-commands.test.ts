// Tests `status`, `why`, `logs`, `fetch` and `cancel` against fixture responses: text for an
// 80-column terminal, JSON for programs, and exit codes for scripts.

import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { localInstant } from '../../../cli/base/output.ts'
import { allowanceText } from '../../../cli/jobs/allowance-text.ts'
import { encodeBundle } from '../../../protocol/api/chunk-bundle.ts'
import type { AllowanceRow } from '../../../protocol/api/users.ts'
import { fromHex, keyPairFromSeed } from '../../../protocol/base/crypto.ts'
import { parseSealed, verifySealed } from '../../../protocol/base/envelope.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import {
  fixtureNode,
  refused,
  run,
  type Asked,
  type Ran,
  type Routes,
  type RunOptions,
} from '../fixture-node.ts'
import { activeDetail, activeJob, counts, doneJob, failedDetail, whyAnswer } from '../fixtures.ts'

const here: Routes = { 'GET /v1/jobs/3f2a': { json: activeDetail } }

async function ask(
  ctx: Context,
  routes: Routes,
  args: readonly string[],
  options: RunOptions = { columns: 80 },
): Promise<Ran> {
  const { directory } = await fixtureNode(ctx, routes)
  const [name = '', ...rest] = args
  return run(ctx, [name, '--dir', directory, ...rest], options)
}

const status = suite('gridnode status')

status('lists jobs within 80 columns', async (ctx) => {
  const ran = await ask(ctx, { 'GET /v1/jobs': { json: [activeJob, doneJob] } }, ['status'])
  assert.equal(ran, {
    code: 0,
    err: '',
    out: `\
JOB           NAME         STATE    DONE  COST (cr)   TIME  REASON OR SITE
3f2a91c0b7d4  count-words  running  3/16       0.12  1m35s  2 sites
3f2b000000aa  a name tha…  done      1/1      12.00  3m20s  cluster-with-a-long…
'gridnode status JOB' shows when a job will start or why it failed
`,
  })
})

status('does not truncate piped output, and reports an empty list', async (ctx) => {
  const piped = await ask(ctx, { 'GET /v1/jobs': { json: [doneJob] } }, ['status'], {})
  assert.match(piped.out, doneJob.name)
  assert.match(piped.out, doneJob.sites[0]!)
  const none = await ask(ctx, { 'GET /v1/jobs': { json: [] } }, ['status'])
  assert.equal(none.out, "no jobs. Submit one with 'gridnode submit SCRIPT'.\n")
  const choice = ['status', '--state', 'held']
  const chosen = ({ query }: Asked) => ({ json: query['shown'] === 'held' ? [] : [doneJob] })
  const part = await ask(ctx, { 'GET /v1/jobs': chosen }, choice)
  assert.equal(part.out, "no matching jobs; run 'gridnode status' to list all jobs\n")
  const slip = await ask(ctx, {}, ['status', '--state', 'busy'])
  assert.equal(slip.code, 2)
  assert.match(slip.err, /--state: expected one of pending, held, [^]*got\s+'busy'/)
})

status('passes the filter options to the daemon', async (ctx) => {
  const { directory, asked } = await fixtureNode(ctx, { 'GET /v1/jobs': { json: [activeJob] } })
  const args = [
    '--open',
    '--user',
    'bob',
    '--name',
    'a*',
    '-n',
    '3',
    '--json',
    '--queue',
    'night',
    '--project',
    'physics',
  ]
  const ran = await run(ctx, ['status', '--dir', directory, ...args])
  assert.equal(JSON.parse(ran.out), [activeJob])
  const jobs = asked.filter(({ path }) => path === '/v1/jobs')
  assert.equal(
    jobs.map((one) => one.query),
    [{ state: 'open', user: 'bob', like: 'a*', queue: 'night', project: 'physics', limit: '3' }],
  )
})

status('reports when there are more jobs than it shows', async (ctx) => {
  const all = [activeJob, doneJob, { ...activeJob, job: '3f2a00000003' }]
  const list = ({ query }: Asked) => {
    const from = Number(query['skip'] ?? 0)
    return { json: all.slice(from, from + Number(query['limit'])) }
  }
  const shown = async (limit: number): Promise<string> =>
    (await ask(ctx, { 'GET /v1/jobs': list }, ['status', '-n', String(limit)])).out
  assert.match(await shown(2), /\nonly the newest 2 are shown; --limit N shows more\n$/)
  assert.equal((await shown(3)).includes('only the newest'), false)
  // Another site sends at most 200 jobs, which the command then filters.
  const routes: Routes = {
    'GET /v1/info': { json: { site: 'c.example' } },
    'POST /v1/ask': { json: { kind: 'value', value: Array.from({ length: 200 }, () => doneJob) } },
  }
  const there = await ask(ctx, routes, ['status', '--home', 'a.example', '--name', 'x'])
  assert.equal(
    there.out,
    'only the newest 200 jobs at that site were searched\n' +
      "no matching jobs; run 'gridnode status' to list all jobs\n",
  )
})

status(
  'warns when the spending allocation that a job is charged to is nearly exhausted',
  async (ctx) => {
    const allowance: AllowanceRow = {
      project: 'physics',
      gets: '100000000',
      period: 'month',
      beyond: 'stop',
      spent: '91000000',
      held: '0',
      left: '9000000',
      untilEpochMs: Date.UTC(2026, 3),
      nearlySpent: { spent: '91000000', gets: '100000000' },
    }
    const routes = { 'GET /v1/jobs/3f2a': { json: { ...activeDetail, allowance } } }
    const ran = await ask(ctx, routes, ['status', '3f2a'], { columns: 100 })
    const words = 'physics has 9.00 cr left until 2026-03-31: 91.00 cr of 100.00 cr spent'
    assert.match(ran.out, `\n  allocation ${words}\n`)
    assert.match(
      allowanceText({ ...allowance, beyond: 'slow', held: '9000000' }, 'ada'),
      'spent; its jobs have the lowest priority',
    )
    const jobs = [
      { ...activeJob, allowance },
      { ...activeJob, job: '3f2a00000002', allowance },
      { ...activeJob, user: 'eve', allowance: { ...allowance, project: 'chemistry' } },
    ]
    const options = { columns: 100, env: { GRIDNODE_USER: activeJob.user } }
    const list = await ask(ctx, { 'GET /v1/jobs': { json: jobs } }, ['status'], options)
    assert.equal(list.out.split('\n').slice(5), [`nearly exhausted: ${words}`, ''])
  },
)

status(
  'shows why a job stays, and gives no advice to apply a run once the job is done',
  async (ctx) => {
    const json = {
      ...activeDetail,
      state: 'done',
      native: { id: '7', scheduler: 'slurm', away: '', staysBecause: 'it failed at b' },
      keptRuns: { tasks: '0', site: 'b', detail: 'it failed at b', command: '' },
    }
    const routes = {
      'GET /v1/jobs/3f2a': { json },
      [`GET /v1/jobs/${json.job}/why`]: { json: whyAnswer },
    }
    const { out } = await ask(ctx, routes, ['status', '3f2a'])
    assert.match(out, /kept at home: it failed at b.*did not count/s)
    assert.ok(!out.includes('job apply'))
    assert.match((await ask(ctx, routes, ['why', '3f2a'])).out, 'kept at home: it failed at b')
    const queued = { ...json, state: 'active', tasks: { ...json.tasks, running: 0, queued: 5 } }
    const list = await ask(ctx, { 'GET /v1/jobs': { json: [queued] } }, ['status'], {
      columns: 140,
    })
    assert.match(list.out, 'cannot leave: it failed at b')
  },
)

status('shows one job in full', async (ctx) => {
  const ran = await ask(ctx, { 'GET /v1/jobs/3f2a': { json: activeDetail } }, ['status', '3f2a'])
  assert.equal(ran, {
    code: 0,
    err: '',
    out: `\
job 3f2a91c0b7d4 count-words, user alice: running
  5 tasks run at b.example and c.example, 8 wait for a slot
  tasks      3 of 16 tasks done, 5 running, 8 pending
  submitted  ${localInstant(Date.parse('2026-03-01T11:58:25Z'))}, 1m35s ago
  cost       0.12 cr spent, 0.40 cr reserved, budget 5.00 cr
  policy     soonest
  requires   os == "linux" && cores_total >= 4
  inputs     3.3 MiB
  outputs    counts/*.txt log

used of requested, 5 running tasks
             MEDIAN        MAXIMUM    REQUESTED
  CPU        not measured             2 cores
  memory     not measured             512 MiB
  time       12s (2%)      12s (2%)   10m

TASKS  STATE    SITE       EXIT  RAN  DETAIL
0-2    done     b.example     0  10s
3-6    running  b.example        12s
7      running  c.example         3s
`,
  })
})

status('requests the specified tasks, and rejects nonexistent ones', async (ctx) => {
  const row = { ...activeDetail.taskRows[0]!, task: 12, exitCode: 9 }
  const { directory, asked } = await fixtureNode(ctx, {
    'GET /v1/jobs/3f2a': { json: activeDetail },
    [`GET /v1/jobs/${activeDetail.job}`]: { json: { ...activeDetail, taskRows: [row] } },
  })
  const ran = await run(ctx, ['status', '--dir', directory, '3f2a[12]'])
  assert.match(ran.out, /^12 +done +b\.example +9 /m)
  assert.equal(asked.at(-1)?.query, { tasks: '12' })
  const none = await run(ctx, ['status', '--dir', directory, '3f2a[40]'])
  assert.equal([none.code, none.out], [1, ''])
  assert.match(none.err, 'has no task 40; its tasks are 0-15')
})

status("uses color only on a color terminal, and masks a job's control characters", async (ctx) => {
  const nasty = { ...activeDetail, name: '\u001b[2Jred', note: 'a\u0007b' }
  const routes = { 'GET /v1/jobs/3f2a': { json: nasty } }
  const plain = await ask(ctx, routes, ['status', '3f2a'], { columns: 80 })
  assert.match(plain.out, 'job 3f2a91c0b7d4 ?[2Jred, user alice: running\n  a?b\n')
  const painted = await ask(ctx, routes, ['status', '3f2a'], { columns: 80, colours: true })
  assert.match(painted.out, '\u001b[36mrunning\u001b[39m')
  assert.notMatch(painted.out, '\u001b[2J')
})

status('accepts a job name and shows the newest job of that name', async (ctx) => {
  const older = { ...activeJob, job: '41bb02c9d1aa' }
  const { directory, asked } = await fixtureNode(ctx, {
    'GET /v1/jobs': { json: [activeJob, older] },
    [`GET /v1/jobs/${activeJob.job}`]: { json: activeDetail },
  })
  const ran = await run(ctx, ['status', '--dir', directory, 'count-words'])
  assert.match(JSON.stringify(asked[0]), /name.{1,3}count-words/)
  assert.match(ran.out, `job ${activeJob.job} `)
  assert.match(ran.err, /newest job of this name.* --all --name count-words\n$/)
  for (const command of ['logs', 'why', 'fetch']) {
    asked.length = 0
    await run(ctx, [command, '--dir', directory, 'count-words'])
    assert.match(JSON.stringify(asked.at(-1)), `/v1/jobs/${activeJob.job}`, command)
  }
})

status('--state takes displayed states in any case, and the states of the API', async (ctx) => {
  const { directory, asked } = await fixtureNode(ctx, { 'GET /v1/jobs': { json: [] } })
  for (const [command, state, query] of [
    ['status', 'RUNNING', [undefined, 'running']],
    ['status', 'Cannot run', [undefined, 'cannot-run']],
    ['status', 'active', ['active', undefined]],
    ['cancel', 'pending', [undefined, 'pending']],
    ['cancel', 'held', ['held', undefined]],
  ] as const) {
    await run(ctx, [command, '--dir', directory, '--state', state])
    const sent = asked.findLast(({ path }) => path === '/v1/jobs')!.query
    assert.equal([sent['is'], sent['shown']], [...query])
  }
})

status('an ambiguous name stops a command before it changes any job', async (ctx) => {
  const { directory, asked } = await fixtureNode(ctx, {
    ...here,
    'GET /v1/jobs': { json: [activeJob, { ...activeJob, job: '41bb02c9d1aa' }] },
  })
  for (const command of ['cancel', 'hold', 'purge']) {
    const ran = await run(ctx, [command, '--dir', directory, '3f2a', 'count-words'])
    assert.equal(ran.code, 2)
    assert.match(ran.err, /several of your jobs[^]*3f2a91c0b7d4[^]*41bb02c9d1aa/)
  }
  assert.ok(asked.every(({ path, query }) => path === '/v1/jobs' && query['user']))
})

status('reports an unknown job name and an ambiguous id prefix', async (ctx) => {
  const bad = await ask(ctx, { 'GET /v1/jobs': { json: [] } }, ['status', 'count-words'])
  assert.equal(bad.code, 2)
  assert.match(bad.err, "job 'count-words' not found")
  const many = refused(409, 'ambiguous', '3f2a is the start of 2 jobs: 3f2a91.., 3f2abb..')
  const ambiguous = await ask(ctx, { 'GET /v1/jobs/3f2a': many }, ['status', '3f2a'])
  assert.equal(ambiguous, {
    code: 1,
    out: '',
    err: 'gridnode: 3f2a is the start of 2 jobs: 3f2a91.., 3f2abb..\n',
  })
})

status("shows a peer's error message with its control characters masked", async (ctx) => {
  const said = 'b.example says \u001b]0;owned\u0007\u001b[2Jgone\u2028and back'
  const ran = await ask(ctx, { 'GET /v1/jobs/3f2a': refused(409, 'conflict', said) }, [
    'status',
    '3f2a',
  ])
  assert.equal(ran.err, 'gridnode: b.example says ?]0;owned??[2Jgone?and back\n')
})

status('says what a queued job lacks, and how to run it at a free site', async (ctx) => {
  const shortage = { site: 'b.example', resource: 'cores', needed: 4, free: 0, total: 8 }
  const json = {
    ...activeDetail,
    tasks: { ...activeDetail.tasks, done: 0, running: 0, queued: 8 },
    start: { basis: 'other_work', shortage, freeSite: 'c.example' },
  }
  const { out } = await ask(ctx, { 'GET /v1/jobs/3f2a': { json } }, ['status', '3f2a'])
  assert.match(out, '  needs 4 cores; b.example has 0 of 8 free\n')
  assert.match(out, /gridnode resubmit .*--sites c\.example/)
})

const why = suite('gridnode why')

why("shows each site's bid or refusal reason, best first", async (ctx) => {
  const routes = { ...here, [`GET /v1/jobs/${activeDetail.job}/why`]: { json: whyAnswer } }
  const ran = await ask(ctx, routes, ['why', '3f2a'])
  assert.equal(ran, {
    code: 0,
    err: '',
    out: `\
job 3f2a91c0b7d4: 5 tasks run at b.example and c.example, 8 wait for a slot

auction round 1: bids as of 1m33s ago, ranked by the policy 'soonest'
  #  BIDDER     SLOTS  TASK PRICE  WAIT  DONE IN  AWARDED
  1  b.example      4     0.04 cr  none    6m40s        7
  2  c.example      1     0.12 cr   30s      10m        1
  - a.example is not eligible (too_large): a task asks for 2 cores of 512 MiB;
      the largest task here has 1 core
  - d.example refuses (credit): a.example would owe 12.00 cr, the limit is
      10.00 cr
  - e.example did not respond

contracts, with amounts in cr
CONTRACT          SITE       STATE  SLOTS  TASKS  RESERVED  BILLED  PAID
aaaabbbbccccdddd  b.example  open       4      7      0.28    0.12  0.12
1111222233334444  c.example  open       1      1      0.12    0.00  0.00
`,
  })
  const json = await ask(ctx, routes, ['why', '3f2a', '--json'])
  assert.equal(JSON.parse(json.out), whyAnswer)
})

why('shows the last three auction rounds, or the one given by --round', async (ctx) => {
  const rounds = [1, 2, 3, 4, 5].map((round) => ({ ...whyAnswer.rounds[0]!, round, rows: [] }))
  const path = `GET /v1/jobs/${activeDetail.job}/why`
  const routes = { ...here, [path]: { json: { ...whyAnswer, rounds } } }
  const last = await ask(ctx, routes, ['why', '3f2a'])
  assert.equal(last.out.match(/round \d/g), ['round 3', 'round 4', 'round 5'])
  assert.match(last.out, '2 earlier rounds not shown')
  assert.match(last.out, /round 5: .*\n {2}no offers were available\n/)
  const one = await ask(ctx, routes, ['why', '3f2a', '--round', '2'])
  assert.equal(one.out.match(/round \d/g), ['round 2'])
  const none = await ask(ctx, routes, ['why', '3f2a', '--round', '9'])
  assert.equal([none.code, none.out], [1, ''])
  assert.match(
    none.err,
    /round 9 of job 3f2a91c0b7d4 not found; available rounds: 1, 2, 3, 4,\s5\n/,
  )
})

const logs = suite('gridnode logs')

const logRoutes: Routes = {
  'GET /v1/jobs/3f2a': { json: { ...activeDetail, taskRows: activeDetail.taskRows.slice(1, 3) } },
  [`GET /v1/jobs/${activeDetail.job}/log`]: (asked) => ({
    bytes: `${Object.values(asked.query).join(' ')}\n`,
  }),
}

logs('prints the log of one task verbatim, or those of an array with headings', async (ctx) => {
  const one = await ask(ctx, logRoutes, ['logs', '3f2a', '--task', '2', '-s', 'stderr'])
  assert.equal(one, { code: 0, out: '2 stderr 0\n', err: '' })
  const all = await ask(ctx, logRoutes, ['logs', '3f2a', '--stream', 'stdout'])
  assert.equal(all.out, '==> task 1 <==\n1 stdout 0\n\n==> task 2 <==\n2 stdout 0\n')
  const follow = await ask(ctx, logRoutes, ['logs', '3f2a', '--follow'])
  assert.equal(follow.code, 2)
  assert.match(follow.err, 'job 3f2a91c0b7d4 has 16 tasks; select the one to follow with --task N')
})

logs('prints both streams on a terminal, and only stdout into a pipe', async (ctx) => {
  const { directory } = await fixtureNode(ctx, logRoutes)
  const words = ['logs', '3f2a', '--task', '2', '--dir', directory]
  assert.equal((await run(ctx, words)).out, '2 stdout 0\n')
  assert.equal(
    (await run(ctx, words, { columns: 80 })).out,
    '2 stdout 0\n--- stderr ---\n2 stderr 0\n',
  )
  const followed = await run(ctx, [...words, '--follow'], { columns: 80 })
  assert.equal(followed.out.match(/^2 .*/gm)?.toSorted(), ['2 stderr 1', '2 stdout 1'])
})

logs('reports an empty log on a terminal', async (ctx) => {
  const routes = { ...here, [`GET /v1/jobs/${activeDetail.job}/log`]: { bytes: '' } }
  const ran = await ask(ctx, routes, ['logs', '3f2a', '-t', '2', '-s', 'stderr'], { columns: 80 })
  assert.equal(ran, { code: 0, out: '', err: 'note: the stderr of task 2 is empty\n' })
})

logs('never splits a multibyte character in JSON output', async (ctx) => {
  const bytes = Buffer.from('grüße €\n')
  const routes: Routes = {
    ...here,
    [`GET /v1/jobs/${activeDetail.job}/log`]: {
      write(response) {
        const next = (at: number): void => {
          if (at >= bytes.length) response.end()
          else response.write(bytes.subarray(at, at + 1), () => setImmediate(next, at + 1))
        }
        next(0)
      },
    },
  }
  const ran = await ask(ctx, routes, ['logs', '3f2a', '--task', '0', '--json'])
  const pieces = ran.out
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as { text: string })
  assert.equal(pieces.map((piece) => piece.text).join(''), 'grüße €\n')
  assert.ok(pieces.every((piece) => !piece.text.includes('\ufffd')))
})

logs('reports when no task has started', async (ctx) => {
  const detail = { ...activeDetail, taskRows: [], tasks: counts({ waiting: 1 }), note: 'no bids' }
  const ran = await ask(ctx, { 'GET /v1/jobs/3f2a': { json: detail } }, ['logs', '3f2a'])
  assert.equal([ran.code, ran.err], [1, 'gridnode: no task of 3f2a91c0b7d4 has started: no bids\n'])
})

logs('--follow says why it waits, and follows a task that has no host yet', async (ctx) => {
  const waiting = { taskRows: [], tasks: counts({ waiting: 1 }), taskNumbers: '7', note: 'no bids' }
  const routes = {
    ...logRoutes,
    'GET /v1/jobs/3f2a': { json: { ...activeDetail, ...waiting } },
    [`GET /v1/jobs/${activeDetail.job}`]: { json: activeDetail },
  }
  assert.equal(await ask(ctx, routes, ['logs', '3f2a', '--follow', '-s', 'stdout']), {
    code: 0,
    out: '7 stdout 1\n',
    err: 'note: no task of 3f2a91c0b7d4 has started: no bids\n',
  })
})

const cancel = suite('gridnode cancel')

cancel("signs the request with the owner's key", async (ctx) => {
  const key = join(ctx.tmp(), 'user.key')
  const { directory, asked } = await fixtureNode(ctx, {
    'GET /v1/jobs/3f2a': { json: activeDetail },
    'POST /v1/jobs/3f2a91c0b7d4/cancel': { json: { ...activeDetail, state: 'cancelled' } },
  })
  const env = { GRIDNODE_USER_KEY: key }
  const ran = await run(ctx, ['cancel', '--dir', directory, '3f2a'], { env })
  assert.equal(ran.code, 0)
  assert.match(ran.out, 'job 3f2a91c0b7d4 cancelled: 3 of 16 tasks done')
  const sealed = assert.accepted(parseSealed(asked.at(-1)!.text, { bytesMax: 4_096 }))
  const { publicKey } = keyPairFromSeed(fromHex(readFileSync(key, 'utf8').trim())!)
  assert.ok(verifySealed(sealed, { name: 'alice/gridnode/user', publicKey }))
  assert.equal(
    [sealed.kind, sealed.body],
    [
      'request',
      {
        verb: 'cancel',
        job: '3f2a91c0b7d4',
        at: Date.UTC(2026, 2, 1, 12),
      },
    ],
  )
})

cancel('cancels the remaining jobs after one that cannot be cancelled', async (ctx) => {
  const routes: Routes = {
    'GET /v1/jobs/77aa': { json: failedDetail },
    [`POST /v1/jobs/${failedDetail.job}/cancel`]: refused(403, 'not_owner', 'it is of bob'),
    'GET /v1/jobs/3f2a': { json: activeDetail },
    'POST /v1/jobs/3f2a91c0b7d4/cancel': { json: activeDetail },
  }
  const ran = await ask(ctx, routes, ['cancel', '77aa', '3f2a'])
  assert.equal([ran.code, ran.err], [1, 'job 77aa: it is of bob\n'])
  assert.match(ran.out, 'job 3f2a91c0b7d4 is being cancelled')
})

cancel('reports a finished job as already finished, not as cancelled', async (ctx) => {
  const ran = await ask(
    ctx,
    {
      'GET /v1/jobs/77aa': { json: failedDetail },
      [`POST /v1/jobs/${failedDetail.job}/cancel`]: { json: failedDetail },
    },
    ['cancel', '77aa'],
  )
  assert.match(ran.out, 'has already finished (failed): ')
})

const fetching = suite('gridnode fetch')

const results = [
  { path: 'stdout', sizeBytes: 3, executable: false },
  { path: 'deep/er/file', sizeBytes: 5_000_000, executable: true },
]
const large = Buffer.alloc(5_000_000, 'y')
const fetchRoutes: Routes = {
  'GET /v1/jobs/3f2a': { json: activeDetail },
  'GET /v1/jobs/3f2a91c0b7d4/results': { json: results },
  'GET /v1/jobs/3f2a91c0b7d4/results/file': (asked) => ({
    bytes: asked.query['path'] === 'stdout' ? 'out' : large,
  }),
}

fetching('lists the results, and writes complete files with their executable bits', async (ctx) => {
  const list = await ask(ctx, fetchRoutes, ['fetch', '--list', '3f2a'])
  assert.equal(list.out, '   SIZE  FILE\n    3 B  stdout\n4.8 MiB  deep/er/file*\n')
  const cwd = ctx.tmp()
  const ran = await ask(ctx, fetchRoutes, ['fetch', '3f2a'], { cwd })
  assert.equal(ran, {
    code: 0,
    err: 'warning: the results of job 3f2a91c0b7d4 may be incomplete: 13 tasks unfinished\n',
    out: '2 files, 4.8 MiB, in 3f2a91c0b7d4\n',
  })
  assert.ok(readFileSync(join(cwd, '3f2a91c0b7d4/deep/er/file')).equals(large))
  assert.equal(readdirSync(join(cwd, '3f2a91c0b7d4/deep/er')), ['file'])
})

fetching('transfers only the selected tasks and files', async (ctx) => {
  const paths = ['1/a.csv', '2/a.csv', '2/b.txt', '2/plots/c.png', '3/deep/a.csv']
  const { directory, asked } = await fixtureNode(ctx, {
    'GET /v1/jobs/3f2a': {
      json: { ...activeDetail, taskNumbers: '1-3', tasks: counts({ total: 3 }) },
    },
    'GET /v1/jobs/3f2a91c0b7d4/results': {
      json: paths.map((path) => ({ path, sizeBytes: path.length, executable: false })),
    },
    'GET /v1/jobs/3f2a91c0b7d4/results/file': ({ query }) => ({ bytes: query['path'] ?? '' }),
  })
  const cwd = ctx.tmp()
  const fetch = (...words: string[]) => run(ctx, ['fetch', '--dir', directory, ...words], { cwd })
  assert.equal((await fetch('3f2a[2-3]', 'out', '--only=*.csv', '--only=plots/')).code, 0)
  assert.equal(asked.flatMap(({ query }) => query['path'] ?? []).toSorted(), [
    '2/a.csv',
    '2/plots/c.png',
  ])
  assert.match((await fetch('3f2a[1]', '--only=b.txt')).err, /--only 'b.txt' matches no result/)
  assert.match((await fetch('3f2a[3-5]')).err, /has no task 4-5; its tasks are 1-3/)
  assert.match((await fetch('3f2a', '--only=../a')).err, /invalid --only pattern/)
  assert.equal(readdirSync(cwd), ['out'])
})

fetching('fetches thousands of small files in a few requests', async (ctx) => {
  const files = Array.from({ length: 3_000 }, (_, at) => ({
    path: `${at % 7}/${at}`,
    sizeBytes: at === 5 ? 0 : `${at}`.length,
    executable: at === 9,
  }))
  const { directory, asked } = await fixtureNode(ctx, {
    ...fetchRoutes,
    'GET /v1/jobs/3f2a91c0b7d4/results': { json: [...files, results[1]] },
    'POST /v1/jobs/3f2a91c0b7d4/results/files': ({ text }) => {
      const { paths } = JSON.parse(text) as { readonly paths: readonly string[] }
      return { bytes: encodeBundle(paths.map((path) => Buffer.from(path.replace(/.*\//, '')))) }
    },
  })
  const cwd = ctx.tmp()
  assert.equal((await run(ctx, ['fetch', '--dir', directory, '3f2a', '.'], { cwd })).code, 0)
  assert.equal(asked.filter(({ path }) => /results\/files?$/.test(path)).length, 3)
  assert.equal(
    ['0/0', '5/5', '3/2999'].map((path) => readFileSync(join(cwd, path), 'utf8')),
    ['0', '', '2999'],
  )
  assert.equal([statSync(join(cwd, '2/9')).mode & 0o100, readdirSync(cwd).length], [0o100, 8])
})

fetching('writes stdout and stderr to the output file that the script specifies', async (ctx) => {
  const streams = { dialect: 'slurm', array: true, out: 'logs/%x_%a', error: '', join: false }
  const routes: Routes = {
    'GET /v1/jobs/3f2a': { json: { ...activeDetail, name: 'count', streams } },
    'GET /v1/jobs/3f2a91c0b7d4/results': {
      json: ['7/stderr', '7/stdout', '8/stderr', '8/data'].map((path) => ({
        path,
        sizeBytes: path.length,
        executable: false,
      })),
    },
    'GET /v1/jobs/3f2a91c0b7d4/results/file': (asked) => ({ bytes: asked.query['path'] ?? '' }),
  }
  const cwd = ctx.tmp()
  assert.equal((await ask(ctx, routes, ['fetch', '3f2a', 'out'], { cwd })).code, 0)
  const written = (path: string): string => readFileSync(join(cwd, 'out', path), 'utf8')
  assert.equal(
    [written('logs/count_7'), written('logs/count_8'), written('8/data')],
    ['7/stdout7/stderr', '8/stderr', '8/data'],
  )
})

fetching(
  'queries the tasks of a large array only if the output file pattern needs their site (%N)',
  async (ctx) => {
    for (const [out, name, questions] of [
      ['%a.%N', '300.c.example', 2],
      ['%a', '300', 0],
    ] as const) {
      const streams = { dialect: 'slurm', array: true, out, error: '', join: false }
      const detail = {
        ...activeDetail,
        streams,
        taskNumbers: '1-900',
        tasks: counts({ total: 900 }),
        taskRows: [],
      }
      const row = { ...activeDetail.taskRows[0]!, task: 300, site: 'c.example' }
      const { directory, asked } = await fixtureNode(ctx, {
        'GET /v1/jobs/3f2a': { json: detail },
        [`GET /v1/jobs/${detail.job}`]: { json: { ...detail, taskRows: [row] } },
        [`GET /v1/jobs/${detail.job}/results`]: {
          json: [{ path: '300/stdout', sizeBytes: 3, executable: false }],
        },
        [`GET /v1/jobs/${detail.job}/results/file`]: { bytes: 'out' },
      })
      const cwd = ctx.tmp()
      assert.equal((await run(ctx, ['fetch', '--dir', directory, '3f2a', '.'], { cwd })).code, 0)
      assert.equal(readdirSync(cwd), [name])
      assert.equal(asked.filter(({ query }) => 'tasks' in query).length, questions)
    }
  },
)

fetching('does not overwrite existing files without --force', async (ctx) => {
  const cwd = ctx.tmp()
  writeFileSync(join(cwd, 'stdout'), 'mine')
  const kept = await ask(ctx, fetchRoutes, ['fetch', '3f2a', '.'], { cwd })
  assert.equal(kept.code, 1)
  assert.match(kept.err, /stdout already exists; nothing was written\. .*--force/)
  const file = await ask(ctx, fetchRoutes, ['fetch', '3f2a', 'stdout'], { cwd })
  assert.equal(
    [file.code, file.err],
    [1, 'gridnode: stdout is not a directory; specify an existing or new directory\n'],
  )
  assert.equal(
    [readFileSync(join(cwd, 'stdout'), 'utf8'), existsSync(join(cwd, 'deep'))],
    ['mine', false],
  )
  const forced = await ask(ctx, fetchRoutes, ['fetch', '--force', '3f2a', '.'], { cwd })
  assert.equal([forced.code, readFileSync(join(cwd, 'stdout'), 'utf8')], [0, 'out'])
})

fetching('rejects paths outside the directory, and incomplete downloads', async (ctx) => {
  for (const path of ['../evil', '/etc/evil', 'a/../../evil']) {
    const cwd = ctx.tmp()
    const ran = await ask(
      ctx,
      {
        ...fetchRoutes,
        'GET /v1/jobs/3f2a91c0b7d4/results': {
          json: [...results, { path, sizeBytes: 1, executable: false }],
        },
      },
      ['fetch', '3f2a', 'into'],
      { cwd },
    )
    assert.equal([ran.code, readdirSync(cwd)], [1, []])
    assert.match(ran.err, 'nothing was written')
  }
  const cwd = ctx.tmp()
  const short = await ask(
    ctx,
    {
      ...fetchRoutes,
      'GET /v1/jobs/3f2a91c0b7d4/results/file': { bytes: 'ou' },
    },
    ['fetch', '3f2a', 'into'],
    { cwd },
  )
  assert.match(
    short.err,
    'incomplete download of stdout: received 2 of 3 bytes; run the command again',
  )
  assert.equal([short.code, readdirSync(join(cwd, 'into'))], [1, []])
})

fetching('stops on Ctrl-C and leaves no partial file', async (ctx) => {
  const cwd = ctx.tmp()
  let press: (() => void) | undefined
  const { directory, asked } = await fixtureNode(ctx, {
    ...fetchRoutes,
    'GET /v1/jobs/3f2a91c0b7d4/results/file': {
      write: (response) => void response.write('o'),
    },
  })
  const running = run(ctx, ['fetch', '--dir', directory, '3f2a', 'into'], {
    cwd,
    interrupt: (given) => (press = given),
  })
  await eventually(() => asked.some((one) => one.path.endsWith('/file')))
  press!()
  const ran = await running
  assert.equal([ran.code, readdirSync(join(cwd, 'into'))], [130, []])
})
