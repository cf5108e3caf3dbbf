// Tests exact memory and process limits with control groups of both versions. The cgroup tree
// belongs to the whole machine, so each version gets a virtual machine: a User Mode Linux kernel
// that runs as a process and has read-only access to this machine's files.

import { execFileSync, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { EndedTask } from '../../../node/scheduler/driver.ts'
import { bundled } from '../../bundled.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('cgroup memory limits')

interface Seen {
  readonly killed: EndedTask
  readonly within: EndedTask
  readonly where: string
  readonly small: string
  readonly afterwards: readonly string[]
  readonly adopted: EndedTask
  /** The output of a sandboxed task that tried to leave its group, as root and as `nobody`. */
  readonly leaving: readonly string[]
  /**
   * How many of a task's 120 processes started under a limit of 100. `counts` is the reported
   * limit.
   */
  readonly begun: number
  readonly counts?: number
}

let program = ''
t.before(async (ctx) => {
  program = await bundled(ctx, 'test/real/cgroups/memory-groups-inside.ts')
})

for (const version of [1, 2]) {
  t(
    `cgroup v${version} kills a task that exceeds its limit, and its group is removed`,
    async (ctx) => {
      const exists = spawnSync('linux.uml', ['--version']).status === 0
      if (!exists && process.env['CI'] === undefined) ctx.skip('user-mode-linux is not installed')
      assert.ok(exists, 'user-mode-linux is installed')
      const directory = ctx.tmp()
      const init = join(directory, 'init')
      const mount = version === 1 ? '-t cgroup -o memory' : '-t cgroup2'
      writeFileSync(
        init,
        `#!/bin/sh
export PATH='${process.env['PATH']}'
mount -t proc none /proc; mount -t sysfs none /sys; mount -t tmpfs none /run
ip link set lo up 2>/dev/null
mount ${mount} none /sys/fs/cgroup
mkdir -p /sys/fs/cgroup/site/gridnode-node /run/work
[ ${version} = 1 ] || echo '+memory +pids' >/sys/fs/cgroup/cgroup.subtree_control
echo 0 >/sys/fs/cgroup/site/gridnode-node/cgroup.procs
'${process.execPath}' '${program}' /run/work /sys/fs/cgroup/site 2>&1
echo o >/proc/sysrq-trigger
while :; do sleep 1; done
`,
        { mode: 0o755 },
      )
      const library = join(directory, 'register-state.so')
      execFileSync('cc', [
        '-shared',
        '-fPIC',
        '-o',
        library,
        join(import.meta.dirname, 'register-state.c'),
      ])
      const { stdout } = spawnSync(
        'linux.uml',
        [
          'mem=1G',
          'rootfstype=hostfs',
          'hostfs=/',
          'ro',
          `init=${init}`,
          'con=null',
          'con0=null,fd:1',
          'quiet',
          `uml_dir=${directory}/`,
        ],
        {
          encoding: 'utf8',
          timeout: 800_000,
          env: { PATH: process.env['PATH'], HOME: directory, LD_PRELOAD: library },
        },
      )
      const text = /^RESULT (.*)$/m.exec(stdout)?.[1]
      assert.ok(text, stdout.slice(-4_000))
      const seen = JSON.parse(text) as Seen
      assert.equal([seen.killed.how, seen.killed.exitCode], ['memory', 137])
      assert.equal([seen.within.how, seen.within.exitCode], ['exited', 0])
      assert.match(seen.where, new RegExp(`/site/${seen.small}\\.0$`))
      assert.equal(seen.afterwards, ['gridnode-node'])
      assert.equal([seen.adopted.how, seen.adopted.exitCode], ['memory', 137])
      assert.equal(seen.leaving, ['refused\nown.0', 'refused\nown.0'])
      // Version 1 counts processes in a different hierarchy from memory.
      assert.equal(
        [seen.begun < 100, seen.counts],
        version === 2 ? [true, 100] : [false, undefined],
      )
    },
    { timeoutSeconds: 850 },
  )
}
