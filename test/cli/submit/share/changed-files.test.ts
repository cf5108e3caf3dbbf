// Tests that no cache hides an edit from the next job, however the file is sent.

import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, statSync } from 'node:fs'
import { assert, suite, type Context } from '../../../harness.ts'
import { linksSent, sent, sentManifest } from '../../compat/batch/submit-rig.ts'
import { shareBench } from './share-bench.ts'

const t = suite('files that change between two jobs')

/** Each edit follows the previous one. Then: the content of `p`, its type, and the target of `l`. */
const edits = [
  ['none', 'true', 'v1 data p'],
  ['same size', 'printf v2 >p; touch -d 2021-01-01 p', 'v2 data p'],
  ['restored time', 'printf v3 >p; touch -d 2021-01-01 p', 'v3 data p'],
  ['rename', 'mv p t; mv q p; mv t q', 'v4 data p'],
  ['mode', 'chmod +x p', 'v4 program p'],
  ['link target', 'ln -sf q l', 'v4 program q'],
] as const

const routes = {
  '--in': ['~/job', 'submit', '--in', '.', '--', 'true'],
  'the batch directory': ['~/job', 'sbatch', '--wrap', 'true'],
  'a layer': ['~/ref', 'submit', '--share', '~/ref,readonly', '--', 'true'],
} as const

const shell = (cwd: string, script: string, input?: Buffer): string =>
  execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8', ...(input && { input }) }).trim()

async function open(ctx: Context, route: keyof typeof routes) {
  const [directory, command, ...args] = routes[route]
  const bench = await shareBench(ctx, { [`${directory}/p`]: 'v1', [`${directory}/q`]: 'v4' })
  const edit = (script: string): string => shell(bench.absolute(directory), script)
  // The hashes of a small directory are not cached.
  edit('ln -s p l; touch -d 2020-01-01 p; touch -d 2021-01-01 q $(seq 200)')
  bench.clock.nowEpochMs = Date.now() + 3_600_000
  const cache = bench.absolute('~/.cache/gridnode/hashes')
  return {
    ...bench,
    edit,
    send: () => bench.submit(command, ...args),
    isCached: () => existsSync(cache) && readdirSync(cache).length > 0,
  }
}

function received(ctx: Context, { rig, archive }: Awaited<ReturnType<typeof open>>): string {
  const { files } = sentManifest(rig, String(rig.job().body['inputs']))
  const file = files.find(({ path }) => path === 'p')
  if (!file) {
    const script =
      'cat >a; tar -xf a; cd ref; echo $(cat p) $([ -x p ] && echo program || echo data) $(readlink l)'
    return shell(ctx.tmp(), script, archive())
  }
  return `${sent(rig)['p']} ${file.executable ? 'program' : 'data'} ${linksSent(rig)?.[0]?.target}`
}

for (const route of Object.keys(routes) as (keyof typeof routes)[]) {
  t(`every kind of edit reaches the next job through ${route}`, async (ctx) => {
    const bench = await open(ctx, route)
    for (const [name, script, expected] of edits) {
      bench.edit(script)
      await bench.send()
      assert.equal(received(ctx, bench), expected, name)
    }
    assert.ok(route === '--in' || bench.isCached())
  })

  t(`new files with old modification times are not cached for ${route}`, async (ctx) => {
    const bench = await open(ctx, route)
    bench.clock.nowEpochMs = Math.floor(statSync(bench.absolute(`${routes[route][0]}/p`)).ctimeMs)
    await bench.send()
    assert.equal(bench.isCached(), false)
  })
}

t('a new hard link outside a layer leaves its archive unchanged', async (ctx) => {
  const bench = await open(ctx, 'a layer')
  const { roots } = await bench.send()
  bench.edit('ln p ../other')
  assert.equal((await bench.send()).roots!.layers, roots!.layers)
})
