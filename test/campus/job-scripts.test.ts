// Job scripts as researchers write them. Each runs under a plain scheduler for reference, and is
// then submitted through gridnode to each of the two other sites. It either changes the same files
// in the same way, or the submission prints a warning. The table of outcomes is printed at the end.

import { assert, sampled, suite } from '../harness.ts'
import { openCampus, type Campus, type SiteId } from './campus.ts'
import { jobScripts, type JobScript } from './job-scripts/scripts.ts'
import {
  copyFixture,
  faultOf,
  installSolver,
  observe,
  runPlain,
  waitOptions,
  type Outcome,
} from './job-scripts/trials.ts'

interface Trial {
  readonly reference: Outcome
  readonly hosts: ReadonlyMap<SiteId, Outcome>
}

const t = suite('campus: job scripts')
const siteIds = ['slurm', 'sge', 'embedded'] as const
/** Jobs mostly wait, so the trials of the following scripts start early. */
const scriptsAhead = 2
/** A job that no site accepts fails instead of waiting for the time limit of the command. */
const batchOptions = { GRIDNODE_BATCH_OPTIONS: '--start-within=4m' }
const trials = new Map<JobScript, Promise<Trial>>()
const table = [['script', ...siteIds]]
let campus: Campus
let workflow: Promise<string> | undefined

t.before(async (ctx) => {
  campus = await openCampus(ctx, {
    sites: { slurm: { prepare: installSolver }, sge: {}, embedded: {} },
  })
  // A user's first command registers a key and prints a notice.
  await Promise.all(campus.sites.map((site) => site.user('ada').run('gridnode account')))
})

t.after(() => {
  const lines = table.map((row) =>
    row
      .map((cell) => cell.padEnd(21))
      .join('')
      .trimEnd(),
  )
  process.stdout.write(`\n${lines.join('\n')}\n`)
})

for (const [index, script] of jobScripts.entries()) {
  t(script.name, async () => {
    // Snakemake polls only twice a minute, so it runs beside the scripts.
    if (index === 0) (workflow = runSnakemake()).catch(() => undefined)
    const [trial] = jobScripts.slice(index, index + 1 + scriptsAhead).map(trialOf)
    const { reference, hosts } = await trial!
    assert.ok(
      reference.code === 0 && script.writes in reference.changes,
      `the plain scheduler writes ${script.writes}: ${JSON.stringify(reference)}`,
    )
    const faults = new Map(
      [...hosts].map(([id, outcome]) => [id, faultOf(outcome, reference, warningOf(script, id))]),
    )
    table.push([
      script.name,
      ...siteIds.map((id) => {
        if (!hosts.has(id)) return id === script.home ? '(home)' : '(omitted)'
        if (faults.get(id) !== undefined) return 'FAILED'
        return warningOf(script, id) ? 'warned' : `same files${hosts.get(id)!.err ? ', note' : ''}`
      }),
    ])
    const report = [...faults].flatMap(([id, fault]) => (fault ? [`at ${id}: ${fault}`] : []))
    assert.ok(report.length === 0, report.join('\n'))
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

function trialOf(script: JobScript): Promise<Trial> {
  const trial = trials.get(script) ?? runTrial(script)
  trials.set(script, trial)
  // The script's own test reports a failure, not the test during which it happens.
  trial.catch(() => undefined)
  return trial
}

async function runTrial(script: JobScript): Promise<Trial> {
  const { flavour = 'slurm', submit = 'sbatch $WAIT job.sh' } = script
  const others = siteIds.filter((id) => id !== script.home)
  // In a sampled run, the scripts alternate between their two hosts.
  const hostIds = sampled(jobScripts.indexOf(script) % 2 ? others.toReversed() : others, 2)
  const [reference, ...outcomes] = await Promise.all([
    runPlain(campus, script, script.plain ?? submit),
    ...hostIds.map((id) =>
      observe(script, campus.site(script.home), id, (ada, cwd) =>
        ada.attempt(submit, {
          cwd,
          compat: flavour,
          host: campus.site(id),
          // A warning counts only if the user gets it without waiting for the job.
          env: { ...batchOptions, WAIT: warningOf(script, id) ? '' : waitOptions[flavour] },
        }),
      ),
    ),
  ])
  return { reference, hosts: new Map(hostIds.map((id, at) => [id, outcomes[at]!])) }
}
