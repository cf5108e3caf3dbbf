// Tests with a real Apptainer that a task finds the same view as with bubblewrap.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { viewArguments } from '../../../node/scheduler/batch/view.ts'
import type { ApptainerMode, TaskMount } from '../../../node/scheduler/driver.ts'
import { assert, eventually, exitOf, suite, type Context } from '../../harness.ts'
import { apptainerPrefix, installSetuid } from '../data/apptainer.ts'

const t = suite('views with Apptainer')

const nobody = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', '--']
const seenAt = '/not-here/a, "b":c/run'

/** Returns a task's directory, and the prefix and variables of a node with this Apptainer. */
function onNode(ctx: Context, mode: ApptainerMode | undefined) {
  if (process.getuid?.() !== 0) ctx.skip('needs root')
  const [prefix, top] = [apptainerPrefix(ctx), ctx.tmp()]
  const cwd = join(top, 'ta,s:k')
  mkdirSync(join(cwd, '.gridnode'), { recursive: true })
  spawnSync('chmod', ['-R', 'a+rwX', top])
  const setup = `for top in /home /usr/local/bin; do mount -t tmpfs -o mode=755 none $top || exit; done
    ${mode === 'setuid' ? installSetuid : 'ln -s "$APPTAINER/bin/apptainer" /usr/local/bin'}
    ulimit -S -n 500; umask 027; exec "$@"`
  const env = { PATH: '/usr/local/bin:/usr/bin:/bin', APPTAINER: prefix }
  return { top, cwd, env, prefix: ['--mount', 'sh', '-c', setup, 'node', ...nobody] }
}

const variables = [
  'BASH_FUNC_greet%%=() { echo hello\n}',
  "ODD=\\u000A $(id) 'a\n\\",
  'EMPTY=',
  'LC_ALL=C.UTF-8',
  'LD_LIBRARY_PATH=/own',
  'APPTAINER_BIND=/missing',
  'APPTAINERENV_ODD=other',
]

const script = `env -u GRIDNODE_VIEW -u GRIDNODE_VIEW_OF | sort; grep '^Sig[BI]' /proc/self/status
  ulimit -n; umask; id; pwd; ls -A / /dev /proc/self/fd .gridnode/outside; cat /etc/passwd /etc/hosts
  cat "$1/f" /not-here/ref /link/ref; for path in "$1/f" "$1/mounted/new" /not-here/ref; do touch "$path"; done
  echo 1 >own; echo 2 >../beside; mkdir /new; echo 3 >/new/file; echo 4 >~/file; kill $$`

function observe(ctx: Context, apptainer: ApptainerMode | undefined) {
  const { top, cwd, env, prefix } = onNode(ctx, apptainer)
  const layer = join(top, 'layer')
  mkdirSync(layer)
  writeFileSync(join(layer, 'f'), 'layer\n')
  mkdirSync(join(layer, 'mounted'))
  spawnSync('chmod', ['-R', 'a+rwX', layer])
  const roots: TaskMount[] = [
    { kind: 'layer', source: layer, path: `${seenAt}/env` },
    { kind: 'layer', source: join(layer, 'f'), path: '/not-here/ref', isFile: true },
    { kind: 'link', source: '/not-here', path: '/link' },
  ]
  const [, ...view] = viewArguments(seenAt, { roots, ...(apptainer && { apptainer }) })
  prefix[3] = `mount -t tmpfs none ${layer}/mounted; ${prefix[3]}`
  const command = ['env', ...variables, 'bash', '-p', ...view, 'bash', '-c', script, 'job', 'env']
  const ran = spawnSync('unshare', [...prefix, ...command], { cwd, env, encoding: 'utf8' })
  const files = readdirSync(cwd, { recursive: true, encoding: 'utf8' })
  const results = files.filter((path) => !path.startsWith('.gridnode/outside/nodes')).toSorted()
  return { status: ran.status, out: ran.stdout, err: ran.stderr, results }
}

for (const mode of ['userns', 'setuid'] as const) {
  t(`${mode}: variables, limits, files and exit code are those of bubblewrap`, (ctx) => {
    const expected = observe(ctx, undefined)
    assert.equal([expected.status, expected.err.match(/Read-only/g)?.length], [143, 3])
    assert.ok(expected.results.includes('.gridnode/outside/files/new/file'))
    assert.equal(observe(ctx, mode), expected)
  })

  t(`${mode}: a signal to the process group reaches the command once`, async (ctx) => {
    const { cwd, env, prefix } = onNode(ctx, mode)
    const waits = `trap 'echo usr1 >>got' USR1; trap 'echo term >>got' TERM; trap 'exit 5' ALRM
      echo $$ >pid; mv pid ready; while :; do sleep 0.05; done`
    const command = [...prefix, ...viewArguments(seenAt, { apptainer: mode }), 'bash', '-c', waits]
    const child = spawn('unshare', command, { cwd, env, detached: true, stdio: 'ignore' })
    const [ended, unless] = [once(child, 'exit'), exitOf(child)]
    await eventually(() => existsSync(join(cwd, 'ready')), { unless })
    // Apptainer forwards what it receives, so its own copy of a signal must have no effect.
    process.kill(child.pid!, 'SIGTERM')
    process.kill(-child.pid!, 'SIGUSR1')
    await eventually(() => existsSync(join(cwd, 'got')), { unless })
    process.kill(-child.pid!, 'SIGALRM')
    assert.equal([(await ended)[0], readFileSync(join(cwd, 'got'), 'utf8')], [5, 'usr1\n'])
  })
}

t('a directory with too many entries for a stored copy is read-only, and /tmp is not', (ctx) => {
  const { top, cwd, env, prefix } = onNode(ctx, 'userns')
  const large = join(top, 'large')
  for (let at = 0; at < 40; at++) mkdirSync(join(large, `user${at}`), { recursive: true })
  const cases = [
    [`${large}/ada/run`, `ls ${large} | wc -l; ! mkdir ${large}/new`, '41\n'],
    ['/var/tmp/not-here/run', 'echo a >/var/tmp/not-there; cat /var/tmp/not-there', 'a\n'],
  ] as const
  for (const [path, code, out] of cases) {
    const command = [...prefix, ...viewArguments(path, { apptainer: 'userns' }), 'sh', '-c', code]
    const ran = spawnSync('unshare', command, { cwd, env, encoding: 'utf8' })
    assert.equal([ran.status, ran.stdout], [0, out], ran.stderr)
  }
  assert.ok(!existsSync('/var/tmp/not-there'))
})

t('a node fails if it has a directory where another one has a link', (ctx) => {
  const { top, cwd, env, prefix } = onNode(ctx, 'userns')
  const view = viewArguments(`${top}/ada/run`, { apptainer: 'userns' })
  const step = () =>
    spawnSync('unshare', [...prefix, ...view, 'true'], { cwd, env, encoding: 'utf8' })
  symlinkSync('/usr', join(top, 'local'))
  assert.equal(step().status, 0)
  rmSync(join(top, 'local'))
  mkdirSync(join(top, 'local'))
  assert.match(step().stderr, 'local is a symbolic link on only some nodes')
})

t('the last error message names what the node lacks', (ctx) => {
  const { cwd, env, prefix } = onNode(ctx, 'setuid')
  const errorWith = (PATH: string): string => {
    const view = viewArguments(seenAt, { apptainer: 'userns' })
    const command = [...prefix, 'env', `PATH=${PATH}`, ...view, 'true']
    const ran = spawnSync('unshare', command, { cwd, env, encoding: 'utf8' })
    assert.ok(ran.status !== 0)
    return ran.stderr.trim().split('\n').at(-1)!
  }
  assert.match(errorWith('/var/empty:/usr/bin'), /cannot start: neither apptainer nor singularity/)
  assert.match(errorWith(env.PATH), /^[ -~]*user namespace[ -~]*$/i)
})
