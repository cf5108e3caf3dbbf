// Tests that the job script opens a finished task's private files for the account's group, and
// records their modes.

import { execFileSync } from 'node:child_process'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { batchScript } from '../../../../node/scheduler/batch/job-script.ts'
import { run } from '../../../../node/scheduler/processes/exec.ts'
import { slurmScript } from '../../../../node/scheduler/slurm/commands.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite("sharing a task's results in the job script")

const tag = '00000000000000aa'
const home = '.gridnode-roots/home/ada'
const { uid, gid: ownGid } = userInfo()

/** Runs a task in a directory that has a private home. The view is left out. */
async function runTask(
  ctx: Context,
  script: string,
  { isReadByGroup = true, gid = ownGid, walltimeSeconds = 600 } = {},
) {
  const [directory, bin] = [ctx.tmp(), ctx.tmp()]
  const prepare = `umask 027; mkdir -p .gridnode ${home}; chmod 700 . ${home}`
  execFileSync('sh', ['-c', prepare], { cwd: directory })
  const bwrap = '#!/bin/sh\nwhile [ "$1" != -- ]; do shift; done; shift; exec "$@"\n'
  writeFileSync(join(bin, 'bwrap'), bwrap, { mode: 0o755 })
  const submission = {
    tag,
    jobName: 'x',
    environment: {},
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds },
    tasks: [{ taskIndex: 0, directory }],
    command: ['sh', '-c', script],
    seenAt: '/not/here',
    account: { name: 'pool1', uid, gid, groups: [gid], home: bin },
  }
  const options = { graceSeconds: 5, hintPath: '/dev/null', isReadByGroup }
  const input = batchScript(submission, slurmScript, options)
  const env = { PATH: `${bin}:${process.env['PATH']}`, SLURM_JOB_ID: '7' }
  await run(['sh', '-s'], { timeoutMs: 60_000, input, env })
  const read = (name: string) => readFileSync(join(directory, '.gridnode', name), 'utf8')
  assert.match(read(`${tag}.end`), /\ndone\n$/)
  const modeOf = (path: string) => (statSync(join(directory, path)).mode & 0o777).toString(8)
  return { read, modeOf }
}

t('the task sees the real modes, and those that it leaves are recorded', async (ctx) => {
  const outside = join(ctx.tmp(), 'secret')
  writeFileSync(outside, '', { mode: 0o600 })
  const { read, modeOf } = await runTask(
    ctx,
    `stat -c %a ${home}; chmod 711 ${home}; touch open; ln -s ${outside} link
    ln -s ${outside}/.. up; umask 077; mkdir -- '-d e'; touch -- '-d e/f'; exit 3`,
  )
  assert.equal(read('stdout'), '700\n')
  assert.match(read(`${tag}.end`), /^end exited 3 /)
  const entries = read('modes').replaceAll(/ \d+\.\d+ /g, ' ')
  assert.equal(entries.split('\0').toSorted(), ['', '600 -d e/f', '700 -d e', `711 ${home}`])
  const modes = ['.', home, '-d e', '-d e/f', 'open', 'link'].map(modeOf)
  assert.equal(modes, ['700', '751', '750', '640', '640', '600'])
})

for (const [what, script, options] of [
  ['the daemon is root, so that the group may be shared', ':', { isReadByGroup: false }],
  ['the files have another group', ':', { gid: ownGid + 1 }],
  ['the task was terminated', 'kill $$', {}],
  ['the walltime is about to expire', ':', { walltimeSeconds: 3 }],
  ['the list is a FIFO', 'mkfifo .gridnode/modes', {}],
  ['the list is a link', 'ln -s ../elsewhere .gridnode/modes', {}],
  ['the record is a FIFO', `mkfifo .gridnode/${tag}.closed`, {}],
] as const) {
  t(`no mode changes if ${what}`, async (ctx) => {
    assert.equal((await runTask(ctx, script, options)).modeOf(home), '700')
  })
}
