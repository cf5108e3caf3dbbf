// Runs the cleanup of a pool account's files under user IDs that no account has. Needs root.

import { spawnSync } from 'node:child_process'
import { chmodSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { deleteFiles, nodeCleanup } from '../../../../node/scheduler/processes/leftovers.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('cleanup of a pooled Unix job account')
const [uid, other] = [64_101, 64_102]
const as = (id: number): string => `setpriv --reuid=${id} --regid=${id} --clear-groups`

function requireRoot(ctx: Context): void {
  if (process.getuid?.() !== 0) ctx.skip('needs root')
}

t(
  '[ACCOUNT-5] shell start-up files that another account planted in the home directory are removed',
  (ctx) => {
    requireRoot(ctx)
    const cwd = mkdtempSync('/tmp/gridnode-leftovers-')
    ctx.after(() => rmSync(cwd, { recursive: true }))
    chmodSync(cwd, 0o755)
    const script = `install -d -o ${uid} -m 777 home && install -d -m 1777 shared && touch home/of-root
    ${as(other)} sh -c 'mkdir home/.ssh && touch home/.profile home/.ssh/rc shared/other'
    ${as(uid)} touch home/own shared/own
    ${as(uid)} sh -c "$0" sh ${uid} "$PWD/home" "$PWD/shared"`
    const { stdout, status } = spawnSync('sh', ['-c', script, deleteFiles], {
      cwd,
      encoding: 'utf8',
    })
    // The account cannot empty another account's directory, so it renames and reports it.
    const [moved = '', ...rest] = readdirSync(`${cwd}/home`).sort()
    assert.match(moved, /^\.gridnode-left-/)
    assert.equal([status, rest, readdirSync(`${cwd}/shared`)], [0, ['of-root'], ['other']])
    assert.equal(stdout, `${cwd}/home/${moved}\n`)
  },
)

t(
  "[ACCOUNT-5] another account cannot suppress a node's cleanup by creating the completion marker",
  (ctx) => {
    requireRoot(ctx)
    // A future assignment makes everything that is older than five seconds a leftover.
    const assignedEpochMs = 4_000_000_000_000
    const account = { name: 'job', uid, gid: uid, groups: [uid], home: '/' }
    const cleanup = nodeCleanup(account, assignedEpochMs)
    const script = `for path in /tmp /var/tmp /dev/shm; do mount -t tmpfs none $path || exit; done
    ${as(other)} mkdir /tmp/.gridnode-${uid}-${assignedEpochMs}
    ${as(uid)} touch /tmp/left
    ${as(uid)} setsid sleep 9000 &
    until [ -n "$(find /tmp/left -cmin +0.11)" ]; do sleep 0.2; done
    ${as(uid)} sh -c "$0"; ls /tmp
    wait $! 2>/dev/null; echo $?`
    const options = { cwd: '/', encoding: 'utf8' } as const
    const { stdout, stderr } = spawnSync('unshare', ['-m', 'sh', '-c', script, cleanup], options)
    assert.equal([stdout, stderr], ['137\n', ''])
  },
)

t("[ACCOUNT-5] a node's cleanup spares processes that start while it runs", (ctx) => {
  requireRoot(ctx)
  const account = { name: 'job', uid, gid: uid, groups: [uid], home: '/' }
  const script = `for path in /tmp /var/tmp /dev/shm; do mount -t tmpfs none $path || exit; done
    ${as(uid)} setsid sh -c 'until [ -e /tmp/stop ]; do sleep 0.05 & sleep 0.001; done; echo spared' &
    for round in $(seq 40); do ${as(uid)} sh -c "$0"; rmdir /tmp/.gridnode-*; done
    touch /tmp/stop; wait`
  // The assignment is older than every process.
  const args = ['-mpf', '--mount-proc', 'sh', '-c', script, nodeCleanup(account, 1_000_000_000_000)]
  const { stdout, stderr } = spawnSync('unshare', args, { cwd: '/', encoding: 'utf8' })
  assert.equal([stdout, stderr], ['spared\n', ''])
})
