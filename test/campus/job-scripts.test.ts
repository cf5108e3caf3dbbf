// Job scripts as researchers write them. Each runs under a plain scheduler for reference, and is
// then submitted through gridnode to each of the two other sites. It either changes the same files
// in the same way, or the submission prints a warning. The table of outcomes is printed at the end.
// tier: gate

import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import type { Ran } from '../e2e/command.ts'
import { assert, eventually, suite } from '../harness.ts'
import {
  openCampus,
  type Campus,
  type CampusSite,
  type Flavour,
  type SiteId,
  type User,
} from './campus.ts'
import { jobScripts, type JobScript } from './job-scripts.ts'
import { checkoutMount } from './software.ts'

/** Contents by relative path. */
type Files = Readonly<Record<string, string>>

interface Outcome extends Ran {
  /** The files that the job added, changed or deleted. */
  readonly changes: Files
}

interface Trial {
  readonly reference: Outcome
  readonly hosts: ReadonlyMap<SiteId, Outcome>
}

const t = suite('campus: job scripts')
const siteIds = ['slurm', 'sge', 'embedded'] as const
const waitOptions: Readonly<Record<Flavour, string>> = {
  slurm: '-W',
  posix: '-W block=true',
  torque: '',
  grid_engine: '-sync y',
  lsf: '-K',
}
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
        if (!hosts.has(id)) return '(home)'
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

/** Installs a module that no other site has. */
function installSolver(site: CampusSite): void {
  const root = site.user('root')
  root.write('/apps/solver/solve', '#!/bin/sh\necho converged\n')
  root.write('/apps/modulefiles/licensed-solver/9', '#%Module1.0\nprepend-path PATH /apps/solver\n')
}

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

function faultOf(outcome: Outcome, reference: Outcome, warning?: RegExp): string | undefined {
  const { code, err, changes } = outcome
  if (warning) return warning.test(err) ? undefined : `expected ${warning}, got '${err}'`
  const differences = [...new Set([...Object.keys(reference.changes), ...Object.keys(changes)])]
    .filter((path) => reference.changes[path] !== changes[path])
    .map(
      (path) =>
        `  ${path}: expected ${JSON.stringify(reference.changes[path])}, ` +
        `got ${JSON.stringify(changes[path])}`,
    )
  if (code === 0 && differences.length === 0) return undefined
  return [`exit code ${code}, stderr '${err}'`, ...differences].join('\n')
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
  const hostIds = siteIds.filter((id) => id !== script.home)
  const [reference, ...outcomes] = await Promise.all([
    runPlain(script, script.plain ?? submit),
    ...hostIds.map((id) =>
      observe(script, script.home, id, (ada, cwd) =>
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

async function runPlain(script: JobScript, submit: string): Promise<Outcome> {
  const flavour = script.flavour === 'grid_engine' ? 'grid_engine' : 'slurm'
  return await observe(script, flavour === 'slurm' ? 'slurm' : 'sge', 'plain', async (ada, cwd) => {
    let ran: Ran | undefined
    const ended = ada
      .attempt(submit, { cwd, env: { WAIT: waitOptions[flavour] } })
      .then((result) => (ran = result))
    if (script.name === 'requeue') await eventually(async () => ran ?? (await releaseRequeued()))
    return await ended
  })
}

/** Slurm delays a requeued job by two minutes, unless an administrator lifts the delay. */
async function releaseRequeued(): Promise<boolean> {
  // Its node rejects a new start within the second of the requeue.
  const released = await campus.site('slurm').user('root').run(`
    squeue -h -u ada -t PENDING -o '%i %r' | while read -r job reason; do
      [[ $reason != BeginTime ]] || { scontrol update job=$job StartTime=now+2 && echo $job; }
    done`)
  return released !== ''
}

/** Runs `submit` in a fresh copy of the script's folder. */
async function observe(
  script: JobScript,
  at: SiteId,
  label: string,
  submit: (ada: User, cwd: string) => Promise<Ran>,
): Promise<Outcome> {
  const site = campus.site(at)
  const ada = site.user('ada')
  const cwd = await copyFixture(site, script.folder ?? script.name, `${script.name}-${label}`)
  if (script.prepare) await ada.run(`set -e; ${script.prepare}`, { cwd })
  const before = filesIn(ada.path(cwd))
  const ran = await submit(ada, cwd)
  const after = filesIn(ada.path(cwd))
  const changes = Object.keys({ ...before, ...after })
    // An environment is read-only at a host, so Python caches no bytecode in it.
    .filter((path) => before[path] !== after[path] && !/^\.venv\/.*\.pyc$/.test(path))
    .map((path) => {
      // Compiled Python contains the path and the time of its source.
      const isVolatile = path.endsWith('.pyc') || script.volatile?.includes(path)
      return [withoutJobId(path), isVolatile ? '(present)' : (after[path] ?? '(deleted)')] as const
    })
  return { ...ran, changes: Object.fromEntries(changes) }
}

/** Returns the copy's path, relative to ada's home directory. */
async function copyFixture(site: CampusSite, folder: string, name: string): Promise<string> {
  const target = `${site.user('ada').home}/${name}`
  await site.user('root').run(`cp -r ${checkoutMount}/test/fixtures/job-scripts/${folder} ${target}
    chmod -R go+rX ${target} && chown -R ada: ${target}`)
  return name
}

function filesIn(directory: string, prefix = ''): Files {
  return Object.fromEntries(
    readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
      const [path, name] = [join(directory, entry.name), prefix + entry.name]
      if (entry.isDirectory()) return Object.entries(filesIn(path, `${name}/`))
      if (entry.isSymbolicLink()) return [[name, `(link to ${readlinkSync(path)})`] as const]
      const bytes = readFileSync(path)
      const digest = (): string => `(binary ${createHash('sha256').update(bytes).digest('hex')})`
      return [[name, bytes.includes(0) ? digest() : bytes.toString()] as const]
    }),
  )
}

/** Job ids differ between schedulers. The index of an array task stays in the name. */
function withoutJobId(path: string): string {
  return path.replace(/\d+(?=(_\d+)?\.out$)|(?<=\.p?[oe])\d+|(?<=^output\.)\d+/, 'ID')
}
