// Counts the requests and programs of the listings that workflow managers poll. The commands run in
// one process, as they do in the command server.

import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { BatchRow } from '../../../../protocol/api/batch.ts'
import { isRemoteRun } from '../../../e2e/remote/switch.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { fixtureEpochMs, fixtureNode, refused, run, type Routes } from '../../fixture-node.ts'
import { rows } from '../batch/rows.ts'

const t = suite('requests of the listings')
const flavors = { squeue: 'slurm', sinfo: 'slurm', qstat: 'posix', bjobs: 'lsf' } as const
const idOf = (number: number): string => `a${String(number).padStart(11, '0')}`

/** Job 5 is in the scheduler. Job 6 has left, and job 7 has finished elsewhere. */
function routesOf(scheduler: string): Routes {
  const job = (number: number, row: BatchRow, away: string): BatchRow => ({
    ...row,
    job: idOf(number),
    number,
    user: 'alice',
    native: { id: String(number), scheduler, away },
  })
  const done = { ...rows.find(({ state }) => state === 'done')!, endedEpochMs: fixtureEpochMs }
  const jobs = [job(5, rows[0]!, ''), job(6, rows[1]!, '0'), job(7, done, '0')]
  return {
    'GET /v1/info': { json: { site: 'a.example', scheduler } },
    'GET /v1/batch': ({ query: { beside, recent, also = '', numbers, state } }) => {
      const isListed = ({ job: id, number, native, endedEpochMs }: BatchRow): boolean =>
        numbers
          ? numbers.split(',').includes(String(number))
          : also.includes(id) ||
            (!(beside && native!.away === '') && (!endedEpochMs || state === 'all' || !!recent))
      return { json: jobs.filter(isListed) }
    },
  }
}

async function site(ctx: Context, scheduler: string, changed: Routes = {}) {
  if (isRemoteRun) ctx.skip('a remote site has no socket that shows a restart')
  const home = ctx.tmp()
  const node = await fixtureNode(ctx, { ...routesOf(scheduler), ...changed })
  const log = join(home, 'log')
  // Only a listing that is merged has the separator in its format.
  const listing = [5, 6, 7].map((id) => `${id}\x1fjob\x1f${id} PD\n`).join('')
  const text = `#!/bin/sh\necho >>${log}\ncase $* in *\x1f*) printf %s '${listing}' ;; esac\n`
  for (const name of Object.keys(flavors)) writeFileSync(join(home, name), text, { mode: 0o755 })
  const command = async (name: keyof typeof flavors, ...args: string[]) => {
    writeFileSync(log, '')
    const ran = await run(
      ctx,
      ['compat', '--dir', node.directory, '--as', `${flavors[name]}/${name}`, '--', ...args],
      { env: { HOME: home, PATH: home, GRIDNODE_BATCH_HELPER: 'off' } },
    )
    const requests = node.asked.splice(0).map(({ path }) => path.replace('/v1/', ''))
    return { ...ran, cost: [ran.code, requests.join(), readFileSync(log).length] }
  }
  return { home, node, command }
}

const merged = ['-h', '-o', '%i %t']

t('a listing takes at most one request and one program', async (ctx) => {
  const { command } = await site(ctx, 'slurm')
  assert.equal((await command('sinfo')).cost, [0, 'info', 1])
  assert.equal((await command('sinfo')).cost, [0, '', 1])
  for (const args of [[], ['--me'], ['-t', 'all'], ['-j', '5'], ['-j', '5,6']])
    assert.equal((await command('squeue', ...args)).cost, [0, 'batch', 1], args.join())
  assert.equal((await command('squeue', '-j', '6')).cost, [0, 'batch', 0])
  for (const [scheduler, name] of [
    ['pbs', 'qstat'],
    ['lsf', 'bjobs'],
  ] as const) {
    const other = await site(ctx, scheduler)
    assert.equal((await other.command(name)).cost, [0, 'info,batch', 1])
    assert.equal((await other.command(name)).cost, [0, 'batch', 1])
    assert.equal((await other.command(name, '6')).cost, [0, 'batch', 0])
  }
})

t('a job at home that has a snapshot needs no second request', async (ctx) => {
  const { home, node, command } = await site(ctx, 'slurm')
  const open = join(home, '.local/state/gridnode/batch/open')
  mkdirSync(open, { recursive: true })
  const record = { job: idOf(5), node: node.directory, brought: [], whole: false }
  writeFileSync(join(open, idOf(5)), JSON.stringify(record))
  const { cost, out } = await command('squeue', ...merged)
  assert.equal([cost, out], [[0, 'info,batch', 1], '5 PD\n6 R\n'])
})

t('a listing of all states adds the finished jobs', async (ctx) => {
  const { command } = await site(ctx, 'slurm')
  assert.equal((await command('squeue', ...merged, '-t', 'all')).out, '5 PD\n6 R\n7 CD\n')
})

t('a daemon that restarts is asked for its scheduler again', async (ctx) => {
  const { node, command } = await site(ctx, 'slurm')
  await command('squeue')
  await node.stop()
  await fixtureNode(ctx, routesOf('embedded'), node.directory)
  const [code, , programs] = (await command('squeue')).cost
  assert.equal([code, programs], [0, 0])
})

t('the scheduler answers for a daemon that has crashed since the last command', async (ctx) => {
  const { home, node } = await site(ctx, 'slurm')
  // A server removes only the path at which it has created its socket.
  const directory = ctx.tmp()
  renameSync(join(node.directory, 'node.sock'), join(directory, 'node.sock'))
  const env = { PATH: home, GRIDNODE_BATCH_HELPER: 'off' }
  const squeue = () => run(ctx, ['compat', '--dir', directory, '--as', 'slurm/squeue'], { env })
  assert.equal((await squeue()).err, '')
  await node.stop()
  const { code, err } = await squeue()
  assert.match(`${code} ${err}`, "0 squeue: warning: gridnode's jobs are omitted")
})

t('the scheduler answers if the request for the jobs times out', async (ctx) => {
  for (const [scheduler, name] of [
    ['slurm', 'squeue'],
    ['pbs', 'qstat'],
    ['lsf', 'bjobs'],
  ] as const) {
    const { command } = await site(ctx, scheduler, {
      'GET /v1/batch': refused(504, 'timeout', 'no response'),
    })
    const { cost, err } = await command(name)
    assert.equal(cost, [0, 'info,batch', 1])
    assert.match(err, `${name}: warning: gridnode's jobs are omitted`)
  }
})
