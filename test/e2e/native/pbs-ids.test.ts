// Tests that a job which leaves its home's PBS keeps its ID and the names of its output files.

import { assert, eventually, suite } from '../../harness.ts'
import { openPbsHome } from '../agent/pbs-home.ts'

const t = suite('the ID of a PBS job at another site')

t(
  '[VAR-1] qstat, qselect, PBS_JOBID and an output directory have the ID from qsub',
  async (ctx) => {
    const other = { name: 'other.example', set: { 'scheduler.sandbox': '"bubblewrap"' } }
    const { machine, userIn } = await openPbsHome(ctx, [other])
    const { shell } = await userIn(ctx.tmp(), {})
    const script = 'cd $PBS_O_WORKDIR; echo $PBS_JOBID; echo $GRIDNODE_SITE >&2'
    const id = (await shell(`mkdir logs; echo '${script}' | qsub -o logs/ -e logs`)).trim()
    await eventually(() => machine.jobs.get(1)!.tasks[0]!.ending === 'deleted')
    assert.equal(await shell(`cat logs/${id}.OU logs/${id}.ER`), `${id}\nother.example\n`)
    assert.equal(await shell('qselect -x'), `${id}\n`)
    assert.match(await shell(`qstat -x ${id}`), `\n${id} `)
    assert.match(await shell(`qstat -xf ${id}`), `Job Id: ${id}\n`)
    assert.match(await shell(`qstat -xf -F json ${id}`), `"${id}": {`)

    await shell(`echo '${script}' | qsub -j eo -e 'both.$PBS_JOBID'`)
    await eventually(() => machine.jobs.get(2)!.tasks[0]!.ending === 'deleted')
    assert.equal(await shell("cat 'both.$PBS_JOBID'"), '2.pbs-server\nother.example\n')
  },
)
