// Runs a case with the commands of a user: sbatch, then squeue, which copies the results back, then
// status and job restore. Records what the user sees.

import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { openClient } from '../../cli/base/client.ts'
import type { Terminal } from '../../cli/base/terminal.ts'
import { jobNumberMax, jobOfDecimal } from '../../protocol/base/decimal-id.ts'
import { editScript, submittedScript, type Case } from './case.ts'
import { armCleaner, type Host } from './cleaner.ts'
import { taskVariables, type Shell } from './direct.ts'
import { interrupt } from './interrupt.ts'
import { contentsOf, jobDirectory, readTree, writeTree, type Tree } from './tree.ts'

export interface Site {
  readonly directory: string
  /** Required for cases with a cleaner. */
  readonly host?: Host
  /** Runs `gridnode`, and returns its exit code and both streams. */
  command(
    args: readonly string[],
    place: Pick<Terminal, 'cwd' | 'env'>,
  ): Promise<{ readonly code: number | null; readonly text: string }>
}

export interface Bench {
  readonly site: Site
  readonly shell: Shell
  /** Receives the home directories. It must not be in a temporary directory of the tasks. */
  readonly directory: string
}

export interface Observed {
  readonly home: string
  /** The files just before copy-back, with the local edits. */
  readonly before: Tree
  /** The files after copy-back, without the jobs' output files. */
  readonly after: Tree
  /** The content of the jobs' output files. */
  readonly output: string
  /** The positions of the jobs whose output files state that they did not run. */
  readonly jobsNotRun: readonly number[]
  /** What squeue printed last, if it still lists a job. */
  readonly unfinished: string | undefined
  readonly wasInterrupted: boolean
  status(): Promise<string>
  /** Restores the files of all jobs, last job first. */
  restore(): Promise<{ readonly tree: Tree; readonly text: string }>
}

export const notRunText = 'the job did not run'

const outputName = /^\.output-(\d+)[\d-]*$/
const waitSeconds = 20
const waitsMax = 9

export async function runThroughGridnode(
  { site, shell, directory }: Bench,
  one: Case,
): Promise<Observed> {
  const home = mkdtempSync(join(directory, 'home-'))
  const place = { cwd: jobDirectory(home), env: environmentOf(site, home) }
  const slurm = (name: string, ...args: string[]) =>
    site.command(['compat', '--as', `slurm/${name}`, '--', ...args], place)
  writeTree(home, one.files)
  if (one.hasBatchView) site.host?.batchHomes.add(home)
  using cleaner = one.cleaner && (await armCleaner({ host: site.host!, shell, home }, one.cleaner))
  const ids: string[] = []
  for (const [at, job] of one.jobs.entries()) {
    const { code, text } = await slurm(
      'sbatch',
      '--parsable',
      ...(job.tasks > 1 ? [`--array=1-${job.tasks}`, `-o.output-${at}-%a`] : [`-o.output-${at}`]),
      ...(at > 0 ? [`--dependency=afterany:${ids.at(-1)}`] : []),
      `--wrap=${submittedScript(job, one.isLiteral, at === 0 ? cleaner?.pause : undefined)}`,
    )
    if (code !== 0) throw new Error(`sbatch failed: ${text}`)
    ids.push(/^\d+$/m.exec(text)![0])
  }
  for (const id of ids) await awaitEnd(site, id)
  if (one.edits.length > 0) await shell.run(place.cwd, one.edits.map(editScript))
  const before = readFiles(home).tree
  const squeue = (jobs: readonly string[]) =>
    slurm('squeue', '-h', '-olisted %T', `-j${jobs.join(',')}`)
  let wasInterrupted = false
  for (const how of one.interruptions) {
    if (await interrupt(how, () => squeue(ids))) wasInterrupted = true
  }
  if (one.isStepwise) for (const id of ids.slice(0, -1)) await squeue([id])
  const { code, text } = await squeue(ids)
  const { tree: after, output, jobsNotRun } = readFiles(home)
  const forEachJob = async (...args: string[]): Promise<string> => {
    let all = ''
    for (const id of ids.toReversed()) all += (await site.command([...args, jobOf(id)], place)).text
    return all
  }
  return {
    home,
    before,
    after,
    output,
    jobsNotRun,
    unfinished: code !== 0 || /^listed /m.test(text) ? text : undefined,
    wasInterrupted,
    status: () => forEachJob('status'),
    restore: async () => ({ text: await forEachJob('job', 'restore'), tree: readFiles(home).tree }),
  }
}

function environmentOf(site: Site, home: string): Record<string, string> {
  return {
    ...taskVariables,
    HOME: home,
    XDG_STATE_HOME: `${home}-state`,
    XDG_CACHE_HOME: `${home}-state`,
    XDG_CONFIG_HOME: `${site.directory}-user`,
    GRIDNODE_DIR: site.directory,
    GRIDNODE_USER: 'tester',
    GRIDNODE_BATCH_HELPER: 'off',
    GRIDNODE_BATCH_OPTIONS: '--memory=256MiB --walltime=10m',
  }
}

/** Version 0.4.0 prints a long decimal id, which only its batch commands accept. */
function jobOf(id: string): string {
  return Number(id) > jobNumberMax ? jobOfDecimal(id)! : id
}

/** Uses the API, because the commands that wait also copy results back. */
async function awaitEnd(site: Site, id: string): Promise<void> {
  const request = { id: jobOf(id), query: { wait: waitSeconds } }
  for (let waits = 1; ; waits++) {
    const job = await openClient(site.directory).call('GET /v1/jobs/:id', request)
    if (job.endedEpochMs !== undefined) return
    if (waits === waitsMax) throw new Error(`the job does not finish: ${JSON.stringify(job)}`)
  }
}

function readFiles(
  home: string,
): Pick<Observed, 'output' | 'jobsNotRun'> & { readonly tree: Tree } {
  const all = [...readTree(home)]
  const outputs = all.filter(([path]) => outputName.test(path))
  return {
    tree: new Map(all.filter(([path]) => !outputName.test(path))),
    output: contentsOf(new Map(outputs)).join(''),
    jobsNotRun: outputs
      .filter(([, entry]) => entry.kind === 'file' && entry.content.includes(notRunText))
      .map(([path]) => Number(outputName.exec(path)![1])),
  }
}
