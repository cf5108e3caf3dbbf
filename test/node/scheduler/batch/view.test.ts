// Tests that a task sees its directory under another path, with a real bubblewrap, for paths that
// exist, that do not, and that may not be entered.

import { spawn, spawnSync } from 'node:child_process'
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { viewArguments } from '../../../../node/scheduler/batch/view.ts'
import { assert, eventually, suite, type Context } from '../../../harness.ts'

const t = suite('view of a compute node')

function need(ctx: Context): void {
  if (spawnSync('bwrap', ['--dev-bind', '/', '/', 'true']).status === 0) return
  if (process.env['CI']) throw new Error('needs bwrap: apt install bubblewrap')
  ctx.skip('needs bwrap')
}

t('the directory under any path, and nothing made on the way', (ctx) => {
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
})

t('signals for the group reach the command alone, and its end is its own', async (ctx) => {
  need(ctx)
  const work = ctx.tmp()
  const script =
    "trap 'echo usr1 >got' USR1; trap 'exit 5' TERM; echo >ready; " + 'while :; do sleep 0.1; done'
  const [program, ...words] = [...viewArguments('/not/here'), 'bash', '-c', script]
  const child = spawn(program, words, { cwd: work, detached: true, stdio: 'ignore' })
  const ended = new Promise<number | null>((resolve) => child.once('exit', resolve))
  await eventually(() => existsSync(join(work, 'ready')))
  process.kill(-child.pid!, 'SIGUSR1')
  await eventually(() => existsSync(join(work, 'got')))
  process.kill(-child.pid!, 'SIGTERM')
  assert.equal(await ended, 5)
})
