// Tests what the view and the preface cost a task at a Slurm host, and that their replacements for
// programs handle any value.

import { execFileSync, spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { dialectPreface } from '../../../../node/host/foreign-scripts/variables.ts'
import { viewArguments } from '../../../../node/scheduler/batch/view.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('the start of a batch task')
const seen = '/not/here'

/** Returns a task's directory, and a directory for PATH whose srun is `env`. */
function prepare(ctx: Context, script: string): { cwd: string; bin: string } {
  const [cwd, bin] = [ctx.tmp(), ctx.tmp()]
  mkdirSync(join(cwd, '.gridnode/real'), { recursive: true })
  copyFileSync('/usr/bin/env', join(bin, 'srun'))
  const document = {
    dialect: 'slurm',
    name: "it's",
    user: 'ada',
    environment: [],
    array: 0,
    cores: 1,
    script: '',
    seen_at: seen,
  } as unknown as JobDocument
  const place = { job: '00000000000c', task: 0, home: 'a', site: 'b' }
  const preface = dialectPreface({ ...place, document, tasks: [[0, 0]] })!
  writeFileSync(join(cwd, '.gridnode/start'), preface, { mode: 0o750 })
  writeFileSync(join(cwd, '.gridnode/script'), `#!/bin/sh\n${script}\n`, { mode: 0o750 })
  return { cwd, bin }
}

t('starts few programs, and leaves no file that the daemon needs sudo to read', (ctx) => {
  if (spawnSync('bwrap', ['--dev-bind', '/', '/', 'true']).status !== 0) ctx.skip('needs bwrap')
  const { cwd, bin } = prepare(ctx, 'echo "$SLURM_JOB_ID"')
  // Any other program is missing, which the shell reports.
  for (const name of 'bwrap chmod cp date env grep ln mkdir readlink true'.split(' ')) {
    const logged = `#!/bin/sh\necho ${name} >&3\nexec /usr/bin/${name} "$@"\n`
    writeFileSync(join(bin, name), logged, { mode: 0o700 })
  }
  const args = ['-c', 'umask 027; exec /bin/sh "$@"', 'sh', ...viewArguments(seen).slice(1)]
  const { output } = spawnSync('/bin/sh', [...args, './.gridnode/start'], {
    cwd,
    env: { PATH: bin, HOME: ctx.tmp(), SLURM_JOB_ID: '7' },
    stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    encoding: 'utf8',
  })
  assert.equal(output.slice(1, 3), ['12\n', ''])
  assert.ok(output[3]!.trim().split('\n').length <= 13, output[3]!)
  const closed = ['.gridnode', '!', '-type', 'l', '!', '-perm', '-440']
  assert.equal(execFileSync('find', closed, { cwd, encoding: 'utf8' }), '')
})

for (const shell of [['sh'], ['bash', '--norc', '--posix']] as const) {
  t(`[VAR-5] ${shell[0]} saves any value of the host's variables for its launcher`, (ctx) => {
    const { cwd, bin } = prepare(ctx, 'echo "${SLURM_ODD-unset}"')
    const odd = "'a''*' \\\nexport SLURM_NONE=1\nexport SLURM_$(false)=2 %s'"
    const env = { PATH: `${bin}:/usr/bin:/bin`, SLURM_JOB_ID: '7', SLURM_ODD: odd }
    const [program, ...options] = shell
    const run = (args: readonly string[], variables = {}): string =>
      execFileSync(program, [...options, ...args], { cwd, env: variables, encoding: 'utf8' })
    assert.equal(run(['.gridnode/start'], env), 'unset\n')
    const wrapper = readFileSync(join(cwd, '.gridnode/bin/srun'), 'utf8')
    const saved = wrapper.slice(0, wrapper.indexOf('\ngn_flags='))
    assert.equal(run(['-c', `${saved}\nprintf %s "$SLURM_ODD\${SLURM_NONE+set}"`]), odd)
  })
}
