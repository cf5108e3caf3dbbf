// Tests with a real bubblewrap that a task sees its directory under another path, whether that path
// exists, is missing, or is inaccessible.

import { spawn, spawnSync } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { viewArguments } from '../../../../node/scheduler/batch/view.ts'
import { assert, eventually, suite, type Context } from '../../../harness.ts'

const t = suite('directory remapping on compute nodes')

function need(ctx: Context): void {
  if (spawnSync('bwrap', ['--dev-bind', '/', '/', 'true']).status === 0) return
  if (process.env['CI']) throw new Error('needs bwrap: apt install bubblewrap')
  ctx.skip('needs bwrap')
}

t(
  'the task directory can be mounted at any path without creating a directory on the node',
  (ctx) => {
    need(ctx)
    const folder = ctx.tmp()
    chmodSync(folder, 0o755)
    const [work, there, closed] = ['work', 'there', 'closed'].map((name) => join(folder, name))
    for (const path of [work!, there!, closed!]) mkdirSync(path)
    chmodSync(work!, 0o777)
    chmodSync(closed!, 0o700)
    writeFileSync(join(folder, 'beside'), 'also seen')
    const nobody = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', '--']
    const users = process.getuid?.() === 0 ? [[], nobody] : [[]]
    for (const user of users) {
      // A task directory belongs to one account.
      spawnSync('rm', ['-rf', join(work!, '.gridnode')])
      const paths = [there!, join(folder, 'not', 'there'), join(closed!, 'in'), '/not-here/at/all']
      for (const path of paths) {
        const script = `pwd && cat ${folder}/beside && echo made >here && cat ${path}/here && exit 7`
        const [program, ...words] = [...user, ...viewArguments(path), 'sh', '-c', script]
        const ran = spawnSync(program, words, { cwd: work!, encoding: 'utf8' })
        assert.equal([ran.status, ran.stdout], [7, `${path}\nalso seenmade\n`], ran.stderr)
        assert.equal(readFileSync(join(work!, 'here'), 'utf8'), 'made\n')
        spawnSync('rm', [join(work!, 'here')])
      }
    }
    assert.equal(readdirSync(folder).toSorted(), ['beside', 'closed', 'there', 'work'])
    const made = [readdirSync(there!), readdirSync(closed!), existsSync('/not-here')]
    assert.equal(made, [[], [], false])
  },
)

t(
  'a signal to the process group reaches the command without killing its wrapper; the exit code is kept',
  async (ctx) => {
    need(ctx)
    const work = ctx.tmp()
    const script =
      "trap 'echo usr1 >got' USR1; trap 'exit 5' TERM; echo >ready; " +
      'while :; do sleep 0.1; done'
    const [program, ...words] = [...viewArguments('/not/here'), 'bash', '-c', script]
    const child = spawn(program, words, { cwd: work, detached: true, stdio: 'ignore' })
    const ended = new Promise<number | null>((resolve) => child.once('exit', resolve))
    await eventually(() => existsSync(join(work, 'ready')))
    process.kill(-child.pid!, 'SIGUSR1')
    await eventually(() => existsSync(join(work, 'got')))
    process.kill(-child.pid!, 'SIGTERM')
    assert.equal(await ended, 5)
  },
)

for (const shell of ['dash', 'bash']) {
  t(
    `${shell} mounts task directories below symlinked, unreadable and very large directories`,
    (ctx) => {
      need(ctx)
      const top = ctx.tmp()
      chmodSync(top, 0o755)
      const copies = ['linked/a', 'closed/a b', 'large/a'].map((name) => join(top, name))
      const work = join(top, 'work')
      for (const path of ['real', 'closed', 'large', 'layer']) mkdirSync(join(top, path))
      for (const path of copies) mkdirSync(`${work}/.gridnode-roots${path}`, { recursive: true })
      mkdirSync(`${work}/.gridnode-roots${copies[0]}/env`)
      spawnSync('chmod', ['-R', 'a+rwX', work, join(top, 'layer')])
      for (let at = 0; at < 600; at++) writeFileSync(join(top, 'large', `f${at}`), '')
      for (const path of ['real/beside', 'layer/f']) writeFileSync(join(top, path), `${path}\n`)
      symlinkSync('real', join(top, 'linked'))
      chmodSync(join(top, 'closed'), 0o711)
      const roots = [
        ...copies.map((path) => ({
          kind: 'task' as const,
          source: `.gridnode-roots${path}`,
          path,
        })),
        { kind: 'layer' as const, source: join(top, 'layer'), path: `${copies[0]}/env` },
        {
          kind: 'layer' as const,
          source: join(top, 'layer/f'),
          path: join(top, 'ref'),
          isFile: true,
        },
        { kind: 'link' as const, source: copies[2]!, path: '/not-here/scratch' },
      ]
      const script =
        'set -e; for root; do echo written >"$root/out"; done; ls -A .gridnode-roots; ' +
        `cat "$1/env/f" ${top}/ref ${top}/linked/beside /not-here/scratch/out; ! touch "$1/env/g"`
      const nobody = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', '--']
      const view = viewArguments(join(top, 'job'), { roots }).slice(1)
      const [program, ...words] = [...(process.getuid?.() === 0 ? nobody : []), shell, ...view]
      const ran = spawnSync(program!, [...words, 'sh', '-c', script, 'sh', ...copies], {
        cwd: work,
        encoding: 'utf8',
      })
      assert.equal(
        [ran.status, ran.stdout],
        [0, 'layer/f\nlayer/f\nreal/beside\nwritten\n'],
        ran.stderr,
      )
      for (const path of copies) {
        const written = readFileSync(`${work}/.gridnode-roots${path}/out`, 'utf8')
        assert.equal([written, existsSync(path)], ['written\n', false])
      }
    },
  )
}

t('the parents of many layers are writable, and need no mounts of their own', (ctx) => {
  need(ctx)
  const [cwd, source] = [ctx.tmp(), ctx.tmp()]
  const roots = Array.from({ length: 120 }, (_, at) => ({
    kind: 'layer' as const,
    source,
    path: `/not-here/software/p${at}/1.0`,
  }))
  const script = 'touch /not-here/software/p7/new; grep -c " /not-here/software" /proc/self/mounts'
  const [program, ...words] = [...viewArguments('/not-here/run', { roots }), 'sh', '-c', script]
  assert.equal(spawnSync(program, words, { cwd, encoding: 'utf8' }).stdout, '120\n')
  assert.ok(existsSync(join(cwd, '.gridnode/outside/files/not-here/software/p7/new')))
})
