// Boots a virtual machine with the sites of start-confined-centers.ts, and runs commands there.

import { join } from 'node:path'
import { bundleProgram } from '../../cli/build/bundle.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { root } from '../docs/pages.ts'
import { assert, type Context } from '../harness.ts'
import { slurmMissing } from '../real/slurm-cluster.ts'
import { bootVirtualMachine } from './virtual-machine.ts'

/** Runs a script in a login shell, requires it to succeed, and returns its output. */
export type RunAs = (account: `${string}@${'north' | 'south'}`, script: string) => Promise<string>

/** Slurm creates its cgroups beside that of a site's first process, so the unit delegates them. */
const launch = `#!/bin/bash -e
cd /sys/fs/cgroup/system.slice/centers.service
mkdir main && echo $$ >main/cgroup.procs
echo +cpuset +cpu +memory +pids >cgroup.subtree_control
cd /admin/checkout
export GRIDNODE_TEST_PROGRAM=/admin/shared/program/cli/gridnode GRIDNODE_TEST_WAIT_SECONDS=900
exec node_modules/.bin/node test/manual/start-confined-centers.ts /run/centers
`

export async function bootConfinedCenters(ctx: Context): Promise<RunAs> {
  if (slurmMissing().length > 0) ctx.skip(`needs ${slurmMissing().join(', ')}`)
  const { shell, shared } = bootVirtualMachine(ctx, { cpus: 3 })
  const run = async (script: string): Promise<string> => {
    const { code, out, err } = await shell(script)
    assert.equal(code, 0, `${script}\n${out}${err}`)
    return out
  }
  await bundleProgram(root, join(shared, 'program'))
  await run(`set -e
    mkdir /opt/gridnode-test && mount --bind /mnt/opt/gridnode-test /opt/gridnode-test
    printf %s ${shellWord(launch)} >/run/launch
    systemd-run --unit centers -p Delegate=yes -p TasksMax=infinity -p OOMPolicy=continue \\
      bash -e /run/launch
    until [ -e /run/centers/ready ]; do
      [ -e /sys/fs/cgroup/system.slice/centers.service ] || { cat /var/log/gridnode.log; exit 1; }
      sleep 2
    done`)
  return (account, script) => run(`/run/centers/${account} ${shellWord(script)}`)
}
