// Runs ordinary jobs under the plain scheduler and in the other ways, and judges each run against the plain
// one. README.md defines the outcomes.

import { assert, type Context } from '../../harness.ts'
import { homeOf, openCenters, type Centers, type CentersPlan, type Variant } from './centers.ts'
import { differingFiles, isOutputFile } from './comparison.ts'
import { jobNamed, type JobName } from './jobs.ts'
import { runRound, type Run, type Way } from './rounds.ts'
import { licensedMark } from './software.ts'

export type Outcome = 'elsewhere' | 'split' | 'stayed' | 'returned' | 'wrong'

export interface Verdict {
  readonly outcome: Outcome
  /** The reason to stay, or a summary of what is wrong. */
  readonly why: string
  /** The differing files, the output files, and the messages of Slurm and gridnode. */
  readonly diagnosis: string
}

export type Verdicts = ReadonlyMap<JobName, Verdict>

export interface Trial {
  readonly centers: Centers
  run(way: Way): Promise<Verdicts>
}

export interface TrialPlan extends Omit<CentersPlan, 'own' | 'hasBusyHost'> {
  readonly jobs: readonly JobName[]
  /** Omits the second plain run. */
  readonly isQuick?: boolean | undefined
}

const shownCharactersMax = 600

/** Omits the jobs that cannot run under the plain scheduler at the variant's home. */
export function runnable(variant: Variant, jobs: readonly JobName[]): JobName[] {
  return jobs.filter((name) => homeOf(variant) === 'north' || !jobNamed(name).needsNorth)
}

/** Opens the centers, and runs the jobs twice under the plain scheduler. Throws if those runs disagree. */
export async function openTrial(ctx: Context, plan: TrialPlan): Promise<Trial> {
  const { variant, jobs } = plan
  const centers = await openCenters(ctx, {
    ...plan,
    own: [...new Set(jobs.flatMap((name) => jobNamed(name).own ?? []))],
    // Idle cores are the strongest reason to leave, so a refusal matters most there.
    hasBusyHost: variant !== 'refusing',
  })
  const plain = await runRound(centers, 'plain', jobs)
  const again = plan.isQuick ? plain : await runRound(centers, 'again', jobs)
  const faults = jobs.flatMap((name) => {
    const [reference, run] = [plain.get(name)!, again.get(name)!]
    const {
      result: [path, usual],
      resultOnOneNode = usual,
    } = jobNamed(name)
    const content = centers.home.scheduler === 'slurm' ? usual : resultOnOneNode
    const result = reference.files.get(path)
    const isOtherResult = homeOf(variant) === 'south' && jobNamed(name).differsAtSouth
    const works = result !== undefined && (isOtherResult || content.test(result))
    const fault = works ? faultOf(name, run, reference) : `${path} has ${JSON.stringify(result)}`
    return fault === undefined ? [] : [`${name}: ${fault}\n${diagnose(name, run, reference)}`]
  })
  assert.ok(faults.length === 0, `under the plain scheduler:\n${faults.join('\n')}`)
  return {
    centers,
    async run(way) {
      const runs = await runRound(centers, way, jobs)
      if (jobs.some((name) => name.startsWith('licensed'))) await assertLicensedAbsent(centers)
      return new Map(
        jobs.map((name) => {
          const [run, reference] = [runs.get(name)!, plain.get(name)!]
          const diagnosis = diagnose(name, run, reference)
          return [name, { ...judge(name, run, faultOf(name, run, reference), variant), diagnosis }]
        }),
      )
    },
  }
}

/** Searches the daemon's data, the unpacked layers, the jobs' directories and the nodes' disks. */
async function assertLicensedAbsent({ host }: Centers): Promise<void> {
  const control = '/shared/control'
  const { out } = await host.user('root').attempt(`echo ${licensedMark} >${control}
    LC_ALL=C grep -rlF ${licensedMark} /srv /shared /scratch /local /tmp /var/spool`)
  assert.equal(out, `${control}\n`, `the host has files of the licensed module:\n${out}`)
}

function judge(
  name: JobName,
  run: Run,
  fault: string | undefined,
  variant: Variant,
): Omit<Verdict, 'diagnosis'> {
  if (fault !== undefined) return { outcome: 'wrong', why: fault }
  if (!run.ranAtHome) return { outcome: 'elsewhere', why: '' }
  const why = run.reasons.join('; ')
  if (jobNamed(name).isSplit && run.ranAtHost && !run.wasDiscarded) return { outcome: 'split', why }
  // A job may keep waiting for another host after a refusal, so it needs no reason.
  if (why === '' && variant !== 'refusing') {
    return { outcome: 'wrong', why: 'it waited for the home, and no reason was shown' }
  }
  return { outcome: run.wasDiscarded ? 'returned' : 'stayed', why }
}

function faultOf(name: JobName, run: Run, reference: Run): string | undefined {
  const files = differingFiles(jobNamed(name), { expected: reference.files, actual: run.files })
  const unexpected = run.ends.filter((end) => !reference.ends.includes(end))
  const faults = [
    ...(run.ends.join() === reference.ends.join()
      ? []
      : [
          [...new Set(unexpected)].join(', ') ||
            `${run.ends.length} of ${reference.ends.length} jobs ended alike`,
        ]),
    ...(files.length === 0 ? [] : [`differs in ${files.join(', ')}`]),
  ]
  return run.failure ?? reference.failure ?? (faults.join('; ') || undefined)
}

function diagnose(name: JobName, run: Run, reference: Run): string {
  const show = ({ files }: Run, path: string): string =>
    files.has(path) ? JSON.stringify(files.get(path)!.slice(-shownCharactersMax)) : 'no file'
  const differing = differingFiles(jobNamed(name), { expected: reference.files, actual: run.files })
  const outputs = [...run.files.keys()].filter(
    (path) => isOutputFile(path) && run.files.get(path) !== '' && !differing.includes(path),
  )
  return [
    `directory: ${run.directory}`,
    `ends: ${run.ends.join(', ')}; expected ${reference.ends.join(', ')}`,
    ...differing.map((path) => `${path}: ${show(run, path)}; expected ${show(reference, path)}`),
    ...outputs.map((path) => `${path}: ${show(run, path)}`),
    ...run.notes,
  ]
    .map((line) => `    ${line}`)
    .join('\n')
}

/** Returns the table of outcomes, their counts, and the reason for each that is not `elsewhere`. */
export function formatTable(columns: ReadonlyMap<Way, Verdicts>): string {
  const all = [...columns.values()]
  const names = [...(all[0]?.keys() ?? [])]
  const row = (first: string, cells: readonly string[]): string =>
    (first.padEnd(18) + cells.map((cell) => cell.padEnd(11)).join('')).trimEnd()
  const count = (verdicts: Verdicts, outcome: string): string =>
    String([...verdicts.values()].filter((one) => one.outcome === outcome).length)
  return [
    row('job', [...columns.keys()]),
    ...names.map((name) =>
      row(
        name,
        all.map((verdicts) => verdicts.get(name)!.outcome),
      ),
    ),
    '',
    ...['elsewhere', 'split', 'stayed', 'returned', 'wrong'].map((outcome) =>
      row(
        outcome,
        all.map((verdicts) => count(verdicts, outcome)),
      ),
    ),
    '',
    ...names.flatMap((name) =>
      [...columns].flatMap(([way, verdicts]) => {
        const { outcome, why } = verdicts.get(name)!
        return why === '' ? [] : [`${name}, ${way}: ${outcome}: ${why}`]
      }),
    ),
    '',
  ].join('\n')
}
