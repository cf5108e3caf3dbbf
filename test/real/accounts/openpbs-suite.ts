// Runs the common driver suite under a job account, inside the machine that
// test/outside/openpbs-driver.ts has set up.

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { eventually } from '../../harness.ts'
import { accountSuite } from '../../suites/accounts/account-suite.ts'
import { openBench, readOutput } from '../batch-rig.ts'
import { openPbsPrefix } from '../openpbs-cluster.ts'

const programs = 'qsub qstat qselect qdel qhold qrls qsig qrerun qalter pbsnodes'.split(' ')

const t = accountSuite(
  'OpenPBS',
  'pbs',
  async (ctx) => {
    const bench = openBench(ctx.tmp(), join(openPbsPrefix(), 'bin'), programs)
    return {
      config: {
        stateDirectory: join(bench.root, 'state'),
        binDirectory: bench.binDirectory,
        graceSeconds: 300,
        worklifeSeconds: 60,
        operator: true,
      },
      coresTotal: 4,
      coresTooMany: 1_000_000,
      holdsOnlyWhole: true,
      output: readOutput,
      taskDirectory: bench.taskDirectory,
      queriesAsked: () => bench.asked('qstat'),
    }
  },
  { outages: false },
)

t.after.each(async () => {
  const clear = 'for job in $(qselect); do qdel "$job" 2>/dev/null; done; qselect'
  await eventually(() => execFileSync('sh', ['-c', clear], { encoding: 'utf8' }) === '')
})
