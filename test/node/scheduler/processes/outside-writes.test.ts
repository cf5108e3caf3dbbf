// Tests with a real bubblewrap that a write outside a task's directory is found by the host or
// fails, in the view of a batch scheduler and in the sandbox.

import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { viewArguments } from '../../../../node/scheduler/batch/view.ts'
import type { TaskMount } from '../../../../node/scheduler/driver.ts'
import { sandboxArguments } from '../../../../node/scheduler/processes/sandbox.ts'
import { rootsDirectory } from '../../../../protocol/rules/jobs/roots.ts'
import { assert, suite } from '../../../harness.ts'
import { run, taskDirectory, written } from './outside-rig.ts'

const t = suite('[ROOT-5] writes outside the directory of a task')

type Prefix = (directory: string, seenAt: string, roots?: TaskMount[]) => readonly string[]

const sandbox = { hide: [], show: [], network: true } as const
const prefixes: Readonly<Record<string, Prefix>> = {
  dash: (_, seenAt, roots = []) => viewArguments(seenAt, { roots }).with(0, 'dash'),
  bash: (_, seenAt, roots = []) => viewArguments(seenAt, { roots }).with(0, 'bash'),
  sandbox: (directory, seenAt, roots) => sandboxArguments(sandbox, { directory, seenAt, roots }),
}

/** Returns a prefix that emulates a node whose /mnt is `mnt`, for an account without privileges. */
function onNode(mnt: string, home = '/nonexistent'): string[] {
  const node = ['bwrap', '--dev-bind', '/', '/', '--bind', mnt, '/mnt', '--setenv', 'HOME', home]
  return [
    ...node,
    ...(process.getuid?.() === 0
      ? ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups']
      : []),
  ]
}

for (const [name, prefix] of Object.entries(prefixes)) {
  for (const top of ['/not-here', '/home/not-here', '/tmp/not-here', '/var/tmp/not-here']) {
    t(`${name}: what a task creates in ${top} and in a new file system is found`, async (ctx) => {
      const [directory, seenAt] = [taskDirectory(ctx), `${top}/a b/run`]
      const script = `echo R >raw; mv raw ..; mkdir ../../empty; touch ../done; ln -s gone ../link
        mkdir -p /no-scratch/ada; echo M >/no-scratch/ada/model; chmod -R go-rwx .; find . -name model`
      assert.equal(run(directory, prefix(directory, seenAt), script), '')
      const beside = ['a b/done', 'a b/link@', 'a b/raw', 'empty/'].map((one) => `${top}/${one}`)
      assert.equal(
        await written(directory, seenAt),
        [...beside, '/no-scratch/ada/model'].toSorted(),
      )
    })
  }

  t(`${name}: mount points and temporary files are not results`, async (ctx) => {
    const [directory, seenAt] = [taskDirectory(ctx), '/tmp/not-here/run']
    const source = `${rootsDirectory}/home/not-here`
    mkdirSync(join(directory, source), { recursive: true })
    writeFileSync(join(directory, 'ref'), 'R')
    const roots: TaskMount[] = [
      { kind: 'task', source, path: '/home/not-here' },
      { kind: 'layer', source: join(directory, 'ref'), path: '/not-here/ref', isFile: true },
      { kind: 'link', source: '/not-here', path: '/not-there' },
    ]
    const script =
      'cat /not-there/ref >/tmp/not-a-result; rm "$(mktemp -p /var/tmp)"; chmod -R o= .'
    run(directory, prefix(directory, seenAt, roots), script)
    assert.equal(await written(directory, seenAt), [])
  })

  for (const top of ['/not-here', '/home/not-here', '/tmp/not-here', '/var/tmp/not-here']) {
    t(`${name}: a removed or changed link of the roots in ${top} is reported`, async (ctx) => {
      const [directory, seenAt] = [taskDirectory(ctx), `${top}/run`]
      const kept = [`${top}/kept`, '/tmp/other/kept', '/tmp/kept', '/var/tmp/kept', '/new/kept']
      const roots = [`${top}/gone`, `${top}/changed`, ...kept].map((path): TaskMount => ({
        kind: 'link',
        source: seenAt,
        path,
      }))
      run(directory, prefix(directory, seenAt, roots), 'rm ../gone; ln -sfn v2 ../changed')
      assert.equal(await written(directory, seenAt), [`${top}/changed!`, `${top}/gone!`])
    })
  }
}

t('the home directory in a sandbox is returned without its caches', async (ctx) => {
  const [directory, seenAt] = [taskDirectory(ctx), '/not-here/run']
  const script =
    'cd; mkdir -p .cache/pip .apptainer/cache .lmod.d; echo a | tee .cache/pip/a .cache/a a'
  run(directory, sandboxArguments(sandbox, { directory, seenAt }), script)
  assert.equal(await written(directory, seenAt), ['/gridnode-home/.cache/a', '/gridnode-home/a'])
})

t('a sandbox without a submission path has no other writable directory', (ctx) => {
  const directory = taskDirectory(ctx)
  const script = 'for top in / /home /var /var/tmp /tmp .; do ! mkdir $top/new || echo $top; done'
  const out = run(directory, sandboxArguments(sandbox, { directory }), script)
  assert.equal(out, '/var/tmp\n/tmp\n.\n')
})

t('a guest leaves nothing in writable directories of the host', async (ctx) => {
  const [directory, mnt, seenAt] = [taskDirectory(ctx), ctx.tmp(), '/mnt/p/run']
  for (const path of ['p/run', 'p/old', 'account']) mkdirSync(join(mnt, path), { recursive: true })
  spawnSync('chmod', ['-R', 'a+rwX', directory, mnt])
  const prefix = [...onNode(mnt, '/mnt/account'), ...viewArguments(seenAt, { guest: true })]
  run(directory, prefix, 'mkdir ~/.ccache; echo a | tee ../a ~/b ~/.ccache/c; ! touch ../old/d')
  assert.equal(await written(directory, seenAt), ['/mnt/account/b', '/mnt/p/a'])
  const left = readdirSync(mnt, { recursive: true, encoding: 'utf8' })
  assert.equal(left.toSorted(), ['account', 'p', 'p/old', 'p/run'])
})

t('nodes share the writes, and a directory that differs between them is read-only', async (ctx) => {
  const [directory, first, second, seenAt] = [
    taskDirectory(ctx),
    ctx.tmp(),
    ctx.tmp(),
    '/mnt/p/run',
  ]
  symlinkSync('/usr', join(first, 'local'))
  mkdirSync(join(second, 'local/own'), { recursive: true })
  spawnSync('chmod', ['a+rwX', directory, join(directory, '.gridnode'), first, second])
  const step = (mnt: string, script: string): string =>
    run(directory, [...onNode(mnt), ...viewArguments(seenAt)], script)
  step(first, 'echo 1 >>../a')
  step(first, 'echo 2 >>../a; touch /mnt/b')
  assert.equal(step(second, 'cat ../a; ls /mnt/local; ! touch /mnt/c'), '1\n2\nown\n')
  assert.equal(await written(directory, seenAt), ['/mnt/b', '/mnt/p/a'])
})
