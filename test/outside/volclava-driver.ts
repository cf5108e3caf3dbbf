// Runs the common driver suite under a job account, on a real volclava. See
// test/real/volclava-cluster.ts.
// time limit: 3600 s

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { eventually } from '../harness.ts'
import { openBench, readOutput } from '../real/batch-rig.ts'
import { startVolclava, type VolclavaCluster } from '../real/volclava-cluster.ts'
import { accountSuite } from '../suites/accounts/account-suite.ts'
import { withGuideAccounts } from '../suites/accounts/guide-accounts.ts'

const marker = 'GRIDNODE_TEST_VOLCLAVA_ISOLATED'
const canRun = process.env['GRIDNODE_TEST_VOLCLAVA_PREFIX'] && process.getuid?.() === 0
if (canRun && !process.env[marker]) {
  const namespaces = 'unshare --net --uts --pid --fork --kill-child --mount-proc'.split(' ')
  // The shell remains as the init process.
  const script =
    'hostname head && ip link set lo up && ip address add 10.9.0.1/32 dev lo && "$@"; exit'
  const argv = [...namespaces, 'bash', '-c', script, 'init', ...process.argv]
  process.execve!('/usr/bin/unshare', argv, { ...process.env, [marker]: '1' })
}
withGuideAccounts()

let cluster: VolclavaCluster
const programs = 'lsid bparams bsub bjobs bhist bkill bstop bresume brequeue bhosts bqueues lshosts'

const t = accountSuite(
  'volclava',
  'lsf',
  async (ctx) => {
    const bench = openBench(ctx.tmp(), cluster.programs, programs.split(' '))
    return {
      config: {
        stateDirectory: join(bench.root, 'state'),
        binDirectory: bench.binDirectory,
        environment: cluster.env,
        graceSeconds: 300,
        worklifeSeconds: 60,
      },
      coresTotal: cluster.coresTotal,
      coresTooMany: 1_000_000,
      output: readOutput,
      taskDirectory: bench.taskDirectory,
      queriesAsked: () => bench.asked('bjobs'),
    }
  },
  { outages: false },
)

t.before(async (ctx) => {
  if (!canRun) ctx.skip('needs root and GRIDNODE_TEST_VOLCLAVA_PREFIX')
  // This /etc is a private copy.
  writeFileSync('/etc/hosts', '127.0.0.1 localhost\n10.9.0.1 head\n')
  cluster = await startVolclava(ctx.tmp())
})

t.after.each(async () => {
  // Both commands fail if there is no job.
  await cluster.command(['bkill', '-u', 'all', '0']).catch(() => {})
  await eventually(
    async () => (await cluster.command(['bjobs', '-u', 'all']).catch(() => '')) === '',
  )
})
