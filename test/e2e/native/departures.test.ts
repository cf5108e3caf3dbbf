// Runs departures.ts with the fake commands of PBS and LSF.

import { writeFileSync } from 'node:fs'
import { FakeMachine } from '../../fakes/batch-commands/machine.ts'
import { startService } from '../../fakes/batch-commands/service.ts'
import { lsf } from '../../fakes/lsf-commands/lsf.ts'
import { openPbs } from '../../fakes/pbs-commands/openpbs.ts'
import { departureSuite } from './departures.ts'

for (const scheduler of ['pbs', 'lsf'] as const) {
  departureSuite(scheduler, async (ctx) => {
    const directory = ctx.tmp()
    const machine = new FakeMachine({ directory })
    ctx.after(() => machine.close())
    const fake =
      scheduler === 'lsf' ? lsf(machine) : openPbs(machine, { history: true, operator: false })
    const service = await startService(directory, fake)
    ctx.after(() => service.close())
    writeFileSync(`${directory}/lsf.conf`, 'LSF_UNIT_FOR_LIMITS=MB\n')
    return {
      bin: service.binDirectory,
      env: { LSF_ENVDIR: directory },
      async setFull(isFull) {
        machine.mayStart = () => !isFull
        machine.schedule()
      },
    }
  })
}
