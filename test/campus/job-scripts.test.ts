// Job scripts as researchers write them. Each runs under a plain scheduler for reference, and is
// submitted through gridnode to Slurm. A quarter also run at each other host. A script either
// changes the same files in the same way, or its submission prints a warning.
// group: campus-jobs

import { assert, suite } from '../harness.ts'
import { overlapping } from '../overlap.ts'
import type { Campus, SiteId } from './campus.ts'
import { jobsCampus } from './groups.ts'
import { jobScripts, type JobScript } from './job-scripts/scripts.ts'
import {
  copyFixture,
  faultOf,
  observe,
  runPlain,
  waitOptions,
  type Outcome,
} from './job-scripts/trials.ts'
import { endWork } from './shared.ts'

const t = suite('campus: job scripts')
const together = overlapping(t, 5)
const scriptsAt = {
  // Slurm is the one site that has the missing module.
  slurm: jobScripts.map(({ name }) => name).filter((name) => name !== 'missing-module'),
  sge: [
    'modules',
    'missing-module',
    'mpi-one-node',
    'scratch-workdir',
    'array',
    'parent-directory',
    'time-left',
    'grid-engine-array',
  ],
  embedded: [
    'login-shell',
    'venv',
    'srun-steps',
    'mpi-two-nodes',
    'scratch-results',
    'home-software',
    'grid-engine-threads',
  ],
}
/** A job that no site accepts fails instead of waiting for the time limit of the command. */
const batchOptions = { GRIDNODE_BATCH_OPTIONS: '--start-within=4m' }
let campus: Campus
let workflow: Promise<string> | undefined

t.before(async (ctx) => {
  campus = await jobsCampus()
  ctx.after(() => Promise.all(campus.sites.map((site) => endWork(site, 'ada'))))
  // A user's first command registers a key and prints a notice.
  await Promise.all(campus.sites.map((site) => site.user('ada').run('gridnode account')))
})

for (const [index, script] of jobScripts.entries()) {
  together(script.name, async () => {
    // Snakemake polls only twice a minute, so it runs beside the scripts.
    if (index === 0) (workflow = runSnakemake()).catch(() => undefined)
    const hosts = (['slurm', 'sge', 'embedded'] as const).filter((id) =>
      scriptsAt[id].includes(script.name),
    )
    const [reference, ...outcomes] = await Promise.all([
      runPlain(campus, script, script.plain ?? commandOf(script)),
      ...hosts.map((id) => runAt(id, script)),
    ])
    assert.ok(
      reference.code === 0 && script.writes in reference.changes,
      `the plain scheduler writes ${script.writes}: ${JSON.stringify(reference)}`,
    )
    const faults = hosts.flatMap((id, at) => {
      const fault = faultOf(outcomes[at]!, reference, warningOf(script, id))
      return fault ? [`at ${id}: ${fault}`] : []
    })
    assert.ok(faults.length === 0, faults.join('\n'))
  })
}

t('snakemake --slurm finishes with Slurm as the host', async () => {
  assert.equal(await (workflow ?? runSnakemake()), 'counts/liver.txt:3\ncounts/heart.txt:1\n')
})

/** Returns the final output of the workflow. */
async function runSnakemake(): Promise<string> {
  const ada = campus.site('sge').user('ada')
  const cwd = await copyFixture(campus.site('sge'), 'snakemake', 'snakemake')
  await ada.run('snakemake --slurm --jobs 2', {
    cwd,
    compat: 'slurm',
    host: campus.site('slurm'),
    env: batchOptions,
  })
  return ada.read(`${cwd}/summary.txt`)
}

function warningOf({ warned }: JobScript, host: SiteId): RegExp | undefined {
  return warned?.[host] ?? warned?.everywhere
}

function commandOf({ submit = 'sbatch $WAIT job.sh' }: JobScript): string {
  return submit
}

function runAt(host: SiteId, script: JobScript): Promise<Outcome> {
  const { flavour = 'slurm', home } = script
  return observe(script, campus.site(home === host ? 'sge' : home), host, (ada, cwd) =>
    ada.attempt(commandOf(script), {
      cwd,
      compat: flavour,
      host: campus.site(host),
      // A warning counts only if the user gets it without waiting for the job.
      env: { ...batchOptions, WAIT: warningOf(script, host) ? '' : waitOptions[flavour] },
    }),
  )
}
