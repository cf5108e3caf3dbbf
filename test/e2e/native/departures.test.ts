// Runs departures.ts with the fake commands of PBS and LSF.

import { writeFileSync } from 'node:fs'
import { FakeMachine } from '../../fakes/batch-commands/machine.ts'
import { startService } from '../../fakes/batch-commands/service.ts'
import { lsf } from '../../fakes/lsf-commands/lsf.ts'
import { openPbs } from '../../fakes/pbs-commands/openpbs.ts'
import { assert, eventually } from '../../harness.ts'
import { departureSuite } from './departures.ts'

for (const scheduler of ['pbs', 'lsf'] as const) {
  const { t, own, user } = departureSuite(scheduler, async (ctx) => {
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

  t('[COMMIT-6] a job whose record is lost fails, and its dependent does not run', async () => {
    const { submit, submitPlain, plain, run, until, ended, has, gridnode, notices } = user()
    const id = await submit('sleep 5; touch result', own.hold)
    const dependent = await submitPlain('touch dependent', own.after(id))
    await plain(`${own.release} ${id}`)
    const { job } = await until(id, ({ native }) => native?.away)
    await run(`rm ~/.local/state/gridnode/batch/open/${job}`)
    assert.equal((await ended(id)).taskRows[0]!.reason, 'results_not_applied')
    const never = new RegExp(`job ${dependent}\\S* (was deleted|can never start)`)
    await eventually(() => gridnode('status').then(() => never.test(notices())))
    assert.equal([has('result'), has('dependent')], [false, false])
  })
}
