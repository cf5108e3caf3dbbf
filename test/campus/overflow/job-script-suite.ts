// Submits the researchers' job scripts to the proxy partition. Each changes the same files as in the
// native partition, at the other site or after it has returned.

import { assert, suite } from '../../harness.ts'
import { openCampus, type Campus, type CampusPlan } from '../campus.ts'
import { jobScripts, type JobScript } from '../job-scripts/scripts.ts'
import { faultOf, installSolver, observe, runPlain } from '../job-scripts/trials.ts'
import { setUpOverflow } from './overflow-site.ts'
import { promptRequeue } from './slurm-host.ts'

/** The later jobs of `resubmit` outlive its submission, so its files are not final. */
const scripts = jobScripts.filter(
  ({ flavour, name }) => flavour !== 'grid_engine' && name !== 'resubmit',
)

/** Registers a test for each script. `host` has the other site. */
export function testJobScripts(name: string, host: CampusPlan['sites']): void {
  let campus: Campus
  const t = suite(name)
  t.before(async (ctx) => {
    const slurm = { slurm: { configuration: [promptRequeue] }, prepare: installSolver }
    campus = await openCampus(ctx, { sites: { slurm, ...host } })
    await setUpOverflow(campus.site('slurm'))
  })

  for (const script of scripts) {
    t(script.name, async () => {
      const submit = script.plain ?? script.submit ?? 'sbatch $WAIT job.sh'
      const [reference, outcome] = await Promise.all([
        runPlain(campus, script, submit),
        observe(script, campus.site('slurm'), 'grid', (ada, cwd) =>
          ada.attempt(submit, { cwd, env: { WAIT: '-W', SBATCH_PARTITION: 'grid' } }),
        ),
      ])
      assert.ok(script.writes in reference.changes, JSON.stringify(reference))
      assert.equal(faultOf(outcome, reference), undefined)
      const returns = script.warned?.everywhere ?? script.warned?.[campus.sites[1]!.id]
      const expected = returns ? /^(gridnode: returned: .*\n)+$/ : /^(gridnode: ran at .*\n)+$/
      assert.match(await commentsOf(campus, script), expected)
    })
  }
}

function commentsOf(campus: Campus, { name }: JobScript): Promise<string> {
  const ada = campus.site('slurm').user('ada')
  return ada.run(`squeue -h -t all -o '%Z %k' | grep /${name}-grid | cut -d ' ' -f 2-`)
}
