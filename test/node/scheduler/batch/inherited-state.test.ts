// Tests that a job script does not depend on the state in which a scheduler starts it.

import { spawnSync } from 'node:child_process'
import { chmodSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { batchScript } from '../../../../node/scheduler/batch/job-script.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('what a job script inherits')
const tag = 'a'.repeat(16)
const account = { name: 'nobody', uid: 65_534, gid: 65_534, groups: [], home: '/' }

for (const start of [
  'umask 077; exec sh',
  'trap "" TERM USR1 PIPE; exec sh',
  'exec env SHELLOPTS=errexit:nounset:noclobber:noglob bash --posix',
  'mkdir gone; cd gone; rmdir ../gone; PATH=/missing; exec /bin/sh',
]) {
  t(`a task and its records are the same after: ${start}`, (ctx) => {
    const directory = ctx.tmp()
    chmodSync(directory, 0o777)
    const script = batchScript(
      {
        tag,
        account,
        jobName: '',
        command: ['sh', '-c', 'umask; echo "$HOME"; sh -c "kill -s PIPE \\$\\$"; echo $?; exit 3'],
        environment: {},
        tasks: [{ taskIndex: 0, directory }],
        resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 600 },
      },
      { identity: ['job=1 position=$1'], signals: 'looked', reaches: 'all' },
      { graceSeconds: 1, hintPath: '/dev/null' },
    )
    writeFileSync(join(directory, 'job'), script)
    const { status } = spawnSync('sh', ['-c', `${start} "$0" 0`, join(directory, 'job')], {
      cwd: directory,
      env: { PATH: '/usr/bin:/bin', HOME: account.home },
      stdio: 'ignore',
      ...(process.getuid?.() === 0 && { uid: account.uid, gid: account.gid }),
    })
    const own = join(directory, '.gridnode')
    assert.equal(status, 3)
    assert.equal(readFileSync(join(own, 'stdout'), 'utf8'), '0027\n/nonexistent\n141\n')
    assert.equal(statSync(join(own, `${tag}.end`)).mode & 0o777, 0o640)
  })
}
