// Tests that a batch job which posts to a server does so once, with the values of a plain run.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { attempt } from '../batch-place.ts'
import {
  computed,
  copiedBack,
  ended,
  newPlace,
  occupy,
  openSites,
  ownHome,
  put,
  read,
  remotePlace,
  rowOf,
  sbatch,
  sites,
} from './two-sites.ts'

const t = suite('connections at an embedded site')
let log = ''

t.before(async (ctx) => {
  if (!process.env['GRIDNODE_TEST_OWN_NETWORK']) ctx.skip('needs its own network')
  const cwd = join(ctx.tmp(), 'peer')
  mkdirSync(cwd)
  log = join(cwd, '../received')
  const program = join(import.meta.dirname, '../../node/host/outside-peer.py')
  const peer = spawn('python3', [program, 'sh', '-c', 'echo; cat'], { cwd })
  ctx.after(() => (peer.stdin.end(), once(peer, 'exit')))
  await once(peer.stdout, 'data')
  await openSites(ctx)
  put(join(ownHome(), '.config/tool/alpha'), '0.01')
})

const readsAlpha = `alpha=$(cat "$(printenv ${computed('HOME')})"${computed('/.config/tool/alpha')} || echo 0.05)`
const posts = (row: string, peer = '10.9.0.2/80') =>
  `exec 3<>/dev/tcp/${peer} && printf %s "${row}" >&3 && cat <&3`
const rows = (name: string) =>
  (existsSync(log) ? readFileSync(log, 'utf8') : '')
    .split('\n')
    .filter((one) => one.startsWith(name))

function submit(here: ReturnType<typeof newPlace>, ...lines: string[]): string {
  return sbatch(here, put(join(here.directory, 'job.sh'), ['#!/bin/bash', ...lines, ''].join('\n')))
}

/** Lets the job leave its full home, and returns its notes once it has run there after all. */
async function returning(ctx: Context, ...lines: string[]): Promise<string> {
  const release = await occupy(ctx, 2)
  const here = newPlace()
  const id = submit(here, ...lines)
  await eventually(async () => (await rowOf(id)).allowedSites?.join() === 'a.example')
  await release()
  assert.equal((await ended(id)).state, 'done')
  return attempt(here, ['squeue']).err
}

t('[OUTSIDE-1] a task stops before its connection, and runs at its home', async (ctx) => {
  await returning(ctx, readsAlpha, posts('a=$alpha'))
  assert.equal(rows('a='), ['a=0.01'])
})

t("[OUTSIDE-1] a task returns for a service on its home's machine", async (ctx) => {
  const notes = await returning(ctx, posts('b=$GRIDNODE_SITE', '127.0.0.1/8170'), 'true')
  assert.equal(rows('b='), ['b=a.example'])
  assert.match(notes, 'connected to 127.0.0.1:8170, which listens only here')
})

t('[OUTSIDE-1] a task without a home fails, and the reason has both lines', async () => {
  const here = remotePlace()
  const row = await copiedBack(submit(here, posts('c='), 'true'))
  assert.equal([row.state, row.taskRows[0]!.reason, rows('c=')], ['failed', 'invalid_run', []])
  assert.match(
    row.taskRows[0]!.detail ?? '',
    /reached 10\.9\.0\.2:80; .*'#GRID --network=allow'.*'#GRID --network=none'/,
  )
})

t('[OUTSIDE-3] a job that needs no network continues without its peer', async () => {
  const here = remotePlace()
  const row = await copiedBack(
    submit(here, '#GRID --network=none', `(${posts('d=')}) || echo no >out`),
  )
  assert.equal([row.state, read(here, 'out'), rows('d=')], ['done', 'no\n', []])
})

t('[OUTSIDE-4] a task with the network does not connect after a miss', async (ctx) => {
  await returning(ctx, '#GRID --network=allow', readsAlpha, posts('e=$alpha'))
  assert.equal(rows('e='), ['e=0.01'])
})

t('[OUTSIDE-4] nor without a variable that it may use', async (ctx) => {
  const release = await occupy(ctx, 2)
  const here = newPlace({ 'lib.sh': posts('v=${OBS_KEY:-louvain}') }, { OBS_KEY: 'leiden' })
  const id = submit(here, '#GRID --network=allow', `. ${computed('./lib.sh')}`)
  await eventually(async () => (await rowOf(id)).allowedSites?.join() === 'a.example')
  await release()
  assert.equal([(await ended(id)).state, rows('v=')], ['done', ['v=leiden']])
})

t('[OUTSIDE-4] nor after a miss on another of its nodes', async (ctx) => {
  const waits =
    'touch paused; while [ $GRIDNODE_SITE = b.example -a -e paused ]; do sleep 0.1; done'
  const notes = returning(ctx, '#GRID --network=allow', waits, posts('g=$GRIDNODE_SITE'))
  const spool = sites()[1]!.directory
  const paused = join(spool, await eventually(() => globSync('**/paused', { cwd: spool })[0]))
  const own = join(
    spool,
    globSync('**/.gridnode/lookups', { cwd: spool }).find((one) =>
      paused.startsWith(join(spool, one, '../..')),
    )!,
  )
  writeFileSync(`${own}.1`, `node 1\nmissing ${ownHome()}/.config/tool/alpha\n`)
  rmSync(paused)
  assert.match(await notes, 'tool/alpha')
  assert.equal(rows('g='), ['g=a.example'])
})

t('[OUTSIDE-3] a run that has connected is not repeated for a later miss', async (ctx) => {
  await occupy(ctx, 2)
  const id = submit(newPlace(), '#GRID --network=allow', posts('f=$GRIDNODE_SITE'), readsAlpha)
  const row = await ended(id)
  assert.equal(
    [row.state, row.taskRows[0]!.reason, rows('f=')],
    ['failed', 'invalid_run', ['f=b.example']],
  )
})
