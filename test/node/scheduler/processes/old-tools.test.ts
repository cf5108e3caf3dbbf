// Tests the sandbox and the view with the options that RHEL 8 has: those of bubblewrap 0.4.0 and of
// env in coreutils 8.30. Also tests that a bubblewrap that fails is reported.

import { spawn, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { viewArguments } from '../../../../node/scheduler/batch/view.ts'
import {
  openSandbox,
  sandboxArguments,
  temporaryName,
} from '../../../../node/scheduler/processes/sandbox.ts'
import { renamedForSandbox } from '../../../../node/scheduler/processes/task-variables.ts'
import { init } from '../../../../node/site/enroll.ts'
import { assert, eventually, suite, type Context } from '../../../harness.ts'

const t = suite('bubblewrap and coreutils of RHEL 8')

const bubblewrap040 =
  'args unshare-all unshare-user unshare-user-try unshare-ipc unshare-pid ' +
  'unshare-net unshare-uts unshare-cgroup unshare-cgroup-try share-net chdir remount-ro bind ' +
  'bind-try ro-bind ro-bind-try dev-bind dev-bind-try proc dev tmpfs mqueue dir file symlink ' +
  'userns userns2 pidns setenv unsetenv uid gid new-session die-with-parent as-pid-1 cap-add ' +
  'cap-drop json-status-fd'

const oldTools = {
  bwrap: `for word; do case $word in
  --) break ;;
  --${bubblewrap040.replaceAll(' ', ' | --')}) ;;
  --*) echo "bwrap: Unknown option $word" >&2; exit 1 ;;
esac; done
exec /usr/bin/bwrap "$@"`,
  env: `case $1 in --*-signal*) echo "env: unrecognized option '$1'" >&2; exit 125 ;; esac
exec /usr/bin/env "$@"`,
}

/** Puts the programs first in the PATH until the test ends, and returns their directory. */
function install(ctx: Context, programs: Readonly<Record<string, string>>): string {
  if (spawnSync('bwrap', ['--dev-bind', '/', '/', 'true']).status !== 0) ctx.skip('needs bwrap')
  const [bin, path] = [ctx.tmp(), process.env['PATH']]
  for (const [name, text] of Object.entries(programs)) {
    writeFileSync(join(bin, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 })
  }
  process.env['PATH'] = `${bin}:${path}`
  ctx.after(() => {
    process.env['PATH'] = path
  })
  return bin
}

/** Asserts that the command ignores no signal, and handles a SIGTERM to the whole process group. */
async function expectSignals(prefix: readonly string[], work: string): Promise<void> {
  const script =
    'grep -q "SigIgn:.0*$" /proc/self/status || exit 3; ' +
    '[ -z "$LC_CTYPE" ] || exit 4; trap "exit 5" TERM; echo >ready; while :; do sleep 0.1; done'
  const [program, ...words] = [...prefix, 'bash', '-c', script]
  const env = { PATH: process.env['PATH'] }
  const child = spawn(program, words, { cwd: work, env, detached: true, stdio: 'ignore' })
  const ended = new Promise<number | null>((resolve) => child.once('exit', resolve))
  await eventually(() => existsSync(join(work, 'ready')) || child.exitCode !== null)
  if (child.exitCode === null) process.kill(-child.pid!, 'SIGTERM')
  assert.equal(await ended, 5)
}

t('the sandbox works with bubblewrap 0.4.0 and coreutils 8.30', async (ctx) => {
  const bin = install(ctx, oldTools)
  const directory = ctx.tmp()
  mkdirSync(join(directory, temporaryName), { recursive: true })
  const { sandbox, error } = await openSandbox({
    kind: 'auto',
    hide: [],
    show: [bin],
    network: true,
  })
  assert.equal(error, undefined)
  const inside = sandboxArguments(sandbox!, { directory, seenAt: '/var/not/here' })
  const { prefix } = renamedForSandbox({}, sandbox)
  await expectSignals(
    ['sh', '-c', `trap '' TERM; exec "$@"`, 'sh', ...inside, ...prefix],
    directory,
  )
})

t(
  'mounting the task directory at another path works with bubblewrap 0.4.0 and coreutils 8.30',
  async (ctx) => {
    install(ctx, oldTools)
    await expectSignals(viewArguments('/not/here'), ctx.tmp())
  },
)

t(
  'if bubblewrap fails, sandbox setup and init report its exit code and error message',
  async (ctx) => {
    install(ctx, { bwrap: 'echo "bwrap: No permissions" >&2; exit 1' })
    const fault = 'bwrap exited with code 1: bwrap: No permissions'
    assert.equal(await openSandbox({ kind: 'auto', hide: [], show: [], network: true }), {
      error: fault,
    })
    const { notes } = await init({ directory: join(ctx.tmp(), 'site'), site: 'a.example' })
    assert.equal(notes.filter((note) => note.includes(fault)).length, 1)
  },
)
