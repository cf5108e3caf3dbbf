// Tests the full life cycle of jobs among three real sites: inputs and results are intact, tasks
// run at several sites, the ledgers agree and verify offline, and the user sees the expected
// status.

import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { DaemonInfo } from '../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../harness.ts'
import { randomBytes } from '../seed.ts'
import {
  askedEntriesOf,
  verifyLedgers,
  ended,
  jobOf,
  ledgerOf,
  openFederation,
  untilJob,
  whyOf,
  type Federation,
} from './federation.ts'
import { cancel, logOf, newUser, resultBytes, resultsOf, sha256, submit } from './jobs.ts'

const t = suite('job life cycle across three sites')
let federation: Federation
let inputs = ''
let big = Buffer.alloc(0)

t.before(async (ctx) => {
  federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1, memoryMib: 1_024 },
      { name: 'b.example', cores: 3, memoryMib: 2_048 },
      { name: 'c.example', cores: 2, memoryMib: 2_048 },
    ],
  })
  inputs = ctx.tmp()
  mkdirSync(join(inputs, 'tree/deep/empty'), { recursive: true })
  writeFileSync(join(inputs, 'tree/deep/text'), 'one two\nthree\n')
  writeFileSync(join(inputs, 'tree/tool'), '#!/bin/sh\necho tool "$@"\n')
  chmodSync(join(inputs, 'tree/tool'), 0o755)
  writeFileSync(join(inputs, 'tree/nothing'), '')
  big = randomBytes(40 * 2 ** 20 + 17)
  writeFileSync(join(inputs, 'big'), big)
})

const a = () => federation.site('a.example')

t('the inputs and results of an array are transferred byte for byte', async () => {
  const job = await submit(a(), {
    tasks: '0-9',
    inputs: [
      { path: join(inputs, 'tree'), name: 'tree' },
      { path: join(inputs, 'big'), name: 'data/big' },
    ],
    outputs: ['out', 'copy-*'],
    script: `#!/bin/sh
set -e
mkdir -p out/sub
tree/tool "$GRIDNODE_TASK_ID" >out/tool
cp tree/tool out/sub/tool
test -d tree/deep/empty
test ! -x tree/deep/text
sha256sum <data/big >out/sum
echo "$GRIDNODE_SITE" >out/site
if [ "$GRIDNODE_TASK_ID" = 3 ]; then cp data/big copy-3; else echo small >copy-small; fi
echo "task $GRIDNODE_TASK_ID says hello"
echo "and complains" >&2
sleep 1
`,
  })
  const detail = await ended(a(), job)
  assert.equal([detail.state, detail.tasks.done, detail.note], ['done', 10, '10 of 10 tasks done'])
  const { tasks: measured = 0, cpuMsMax = 0 } = detail.used ?? {}
  assert.ok(measured === 10 && cpuMsMax >= 10_000, JSON.stringify(detail.used))
  assert.ok(detail.sites.length > 1, `more than one site worked: ${detail.sites.join()}`)
  const files = new Map((await resultsOf(a(), job)).map((file) => [file.path, file]))
  const sites = new Set<string>()
  for (let task = 0; task < 10; task++) {
    assert.equal(String(await resultBytes(a(), job, `${task}/out/tool`)), `tool ${task}\n`)
    assert.equal(String(await resultBytes(a(), job, `${task}/out/sum`)), `${sha256(big)}  -\n`)
    assert.equal(files.get(`${task}/out/sub/tool`)?.executable, true)
    assert.equal(files.get(`${task}/out/tool`)?.executable, false)
    sites.add(String(await resultBytes(a(), job, `${task}/out/site`)).trim())
    assert.equal(await logOf(a(), job, { task }), `task ${task} says hello\n`)
    assert.equal(await logOf(a(), job, { task, stream: 'stderr' }), 'and complains\n')
  }
  assert.equal([...sites].toSorted(), [...detail.sites].toSorted())
  assert.equal(sha256(await resultBytes(a(), job, '3/copy-3')), sha256(big))
  await verifyLedgers(federation)
  const settled = await jobOf(a(), job)
  const owed = (await ledgerOf(a())).pairs.reduce((sum, { balance }) => sum - BigInt(balance), 0n)
  assert.equal(BigInt(settled.spent), owed, "the job's cost equals its home's debt")
  assert.ok(owed > 0n)
  assert.equal(settled.held, '0')
})

t('gridnode why shows a bid or a refusal reason for every site', async () => {
  const job = await submit(a(), { script: '#!/bin/sh\ntrue\n', cores: 2, memoryMib: 1_500 })
  await ended(a(), job)
  const [round] = (await whyOf(a(), job)).rounds
  const rows = new Map(round!.rows.map((row) => [row.site, row]))
  assert.equal([...rows.keys()].toSorted(), ['a.example', 'b.example', 'c.example'])
  const { verdict, reason, detail } = rows.get('a.example')!
  assert.equal([verdict, reason], ['unfit', 'cores'])
  assert.match(detail ?? '', /requests 2 cores, but the site has at most 1/)
  const bids = ['b.example', 'c.example'].map((site) => rows.get(site)!)
  for (const bid of bids) assert.equal([bid.verdict, bid.slots], ['bid', 1])
  assert.equal(
    bids.reduce((sum, bid) => sum + (bid.awardedTasks ?? 0), 0),
    1,
  )
  assert.equal(bids.find((bid) => bid.awardedTasks === 1)?.rank, 1)
})

t('a job that is restricted to its home runs there and creates no debt', async () => {
  const before = await askedEntriesOf(a())
  const job = await submit(a(), {
    script: '#!/bin/sh\necho "$GRIDNODE_SITE" >site\n',
    outputs: ['site'],
    tasks: '1-2',
    options: { place: 'home' },
  })
  const detail = await ended(a(), job)
  assert.equal([detail.state, detail.sites, detail.spent], ['done', ['a.example'], '0'])
  assert.equal(String(await resultBytes(a(), job, '2/site')), 'a.example\n')
  assert.equal(await askedEntriesOf(a()), before)
})

t(
  "[ATTACH-2] small results are sent with the host's task reports, without a separate fetch",
  async () => {
    const attached = async (): Promise<number> =>
      (await a().client.get<DaemonInfo>('/v1/info')).counters['attachedTreesUsed'] ?? 0
    const before = await attached()
    const job = await submit(a(), {
      script: '#!/bin/sh\ncat text >copy; pwd\n',
      inputs: [{ path: join(inputs, 'tree/deep/text'), name: 'text' }],
      outputs: ['copy'],
      tasks: '1-3',
      options: { place: 'remote' },
    })
    assert.equal((await ended(a(), job)).state, 'done')
    assert.equal(String(await resultBytes(a(), job, '3/copy')), 'one two\nthree\n')
    assert.equal((await attached()) - before, 3)
  },
)

t('a job that no site can run stays pending with a reason, and can be cancelled', async () => {
  const job = await submit(a(), { script: '#!/bin/sh\ntrue\n', cores: 64 })
  const waiting = await untilJob(a(), job, ({ note }) => note.includes('no eligible site'))
  assert.equal(waiting.state, 'waiting')
  assert.match(waiting.note, /no eligible site: the job needs \d+ cores; the largest site has \d+$/)
  const [round] = (await whyOf(a(), job)).rounds
  assert.equal(
    round!.rows.map(({ verdict, reason }) => [verdict, reason]),
    [
      ['unfit', 'cores'],
      ['unfit', 'cores'],
      ['unfit', 'cores'],
    ],
  )
  const cancelled = await cancel(a(), job)
  assert.equal(cancelled.state, 'cancelled')
  assert.equal((await ended(a(), job)).tasks.cancelled, 1)
})

t('a job that no site can run expires after its maximum wait', async () => {
  const job = await submit(a(), {
    script: '#!/bin/sh\ntrue\n',
    startWithinSeconds: 1,
    options: { requirements: 'cores_total > 99' },
  })
  const detail = await ended(a(), job)
  assert.equal(detail.state, 'expired')
  assert.match(detail.note, /no task could be placed for 1 s.*has a requirement that no site meets/)
})

t('the output of a running task is streamed as it is written', async (ctx) => {
  const gate = join(ctx.tmp(), 'go')
  const job = await submit(a(), {
    script: `#!/bin/sh
echo first; until [ -e ${gate} ]; do sleep 0.1; done; echo second; exit 3\n`,
    options: { place: 'remote' },
  })
  await eventually(async () => (await logOf(a(), job)) === 'first\n')
  const following = logOf(a(), job, { follow: 1 })
  writeFileSync(gate, '')
  assert.equal(await following, 'first\nsecond\n')
  const detail = await ended(a(), job)
  assert.equal([detail.state, detail.taskRows[0]?.exitCode], ['failed', 3])
  assert.equal(await logOf(a(), job), 'first\nsecond\n')
})

t(
  'only the owner can cancel a job; the time used is charged, and unused reserved credit is released',
  async (ctx) => {
    const beats = join(ctx.tmp(), 'beats')
    const job = await submit(a(), {
      tasks: '0-6',
      script: `#!/bin/sh
echo started
while :; do echo "$GRIDNODE_TASK_ID" >>${beats}; sleep 0.2; done
`,
      walltimeSeconds: 1_000,
      options: { sites: ['b.example'] } as never,
    })
    await untilJob(a(), job, ({ tasks }) => tasks.running === 3)
    await assert.rejects(cancel(a(), job, newUser()), /belongs to tester/)
    await assert.rejects(cancel(a(), job, newUser('other')), /belongs to tester/)
    assert.equal((await jobOf(a(), job)).state, 'active')
    // Let the three cores run for at least two seconds, so that there is a charge.
    await eventually(async () =>
      (await jobOf(a(), job)).taskRows.every(
        ({ startedEpochMs }) => Date.now() - (startedEpochMs ?? Infinity) > 2_000,
      ),
    )
    await cancel(a(), job)
    const detail = await ended(a(), job)
    assert.equal([detail.state, detail.tasks.cancelled], ['cancelled', 7])
    const lines = () => sha256(Buffer.from(readFileSync(beats, 'utf8')))
    const atEnd = lines()
    const report = await verifyLedgers(federation)
    assert.ok(report.pairs.length > 0)
    assert.equal(lines(), atEnd, 'no task is still running')
    const { spent, held } = await jobOf(a(), job)
    assert.equal(held, '0')
    // A core-second costs one credit. The charge exceeds two seconds on three cores, and is far below
    // the caps.
    assert.ok(BigInt(spent) >= 6_000_000n && BigInt(spent) < 1_500_000_000n, `spent ${spent}`)
  },
)
