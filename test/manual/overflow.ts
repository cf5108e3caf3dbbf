// Applies the lines of `gridnode overflow setup` to the Slurm of start-slurm.ts.

import { shellWord } from '../../protocol/base/shell-word.ts'
import { assert, eventually } from '../harness.ts'
import type { Terminal } from './terminal.ts'

/** Resolves when the proxy nodes are up. */
export async function addProxyNodes(site: Terminal, printed: string): Promise<void> {
  const lines = printed.match(/(NodeName|PartitionName)=grid[^"\n]*/g) ?? []
  assert.equal(lines.length, 3, printed)
  await site.run(
    'root',
    `set -e; cd /etc/slurm
    pid=$(cat run/slurmctld.pid); kill $pid; while [ -e /proc/$pid/cwd ]; do sleep 0.2; done
    printf '%s\\n' ${lines.map(shellWord).join(' ')} >>slurm.conf
    slurmctld; kill -s HUP $(cat run/slurmd-n1.pid)`,
  )
  await eventually(async () => {
    const states = await site.quietly('root', 'sleep 1; sinfo -h -p grid -o %t')
    assert.match(states, /^((idle|resv)\n)+$/)
    return true
  })
}
