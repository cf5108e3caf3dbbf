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
  /** Runs each job under the plain scheduler first, unless an earlier call has. */
  run(way: Way, jobs: readonly JobName[]): Promise<Verdicts>
}

export interface TrialPlan extends Omit<CentersPlan, 'own' | 'hasBusyHost'> {
  readonly jobs: readonly JobName[]
}

const shownCharactersMax = 600

/** Omits the jobs that cannot run under the plain scheduler at the variant's home. */
export function runnable(variant: Variant, jobs: readonly JobName[]): JobName[] {
  return jobs.filter((name) => homeOf(variant) === 'north' || !jobNamed(name).needsNorth)
}

export async function openTrial(ctx: Context, plan: TrialPlan): Promise<Trial> {
  const { variant, jobs } = plan
  const centers = await openCenters(ctx, {
    ...plan,
    own: [...new Set(jobs.flatMap((name) => jobNamed(name).own ?? []))],
    // Idle cores are the strongest reason to leave, so a refusal matters most there.
    hasBusyHost: variant !== 'refusing',
  })
  const plain = new Map<JobName, Run>()
  const again = new Map<JobName, Run>()
  const runMissing = async (round: 'plain' | 'again', names: readonly JobName[]): Promise<void> => {
    const known = { plain, again }[round]
    const missing = names.filter((name) => !known.has(name))
    for (const [name, run] of await runRound(centers, round, missing)) known.set(name, run)
  }
  return {
    centers,
    async run(way, names) {
      await runMissing('plain', names)
      const faults = names.flatMap((name) => plainFault(centers, name, plain.get(name)!) ?? [])
      assert.ok(faults.length === 0, `under the plain scheduler:\n${faults.join('\n')}`)
      const runs = await runRound(centers, way, names)
      if (names.some((name) => name.startsWith('licensed'))) await assertLicensedAbsent(centers)
      // A second plain run shows whether the job itself causes a difference.
      const differing = names.filter((name) => faultOf(name, runs.get(name)!, plain.get(name)!))
      await runMissing('again', differing)
      return new Map(
        names.map((name) => {
          const [run, reference] = [runs.get(name)!, plain.get(name)!]
          const unstable = faultOf(name, again.get(name) ?? reference, reference)
          const fault = unstable
            ? `two plain runs disagree: ${unstable}`
            : faultOf(name, run, reference)
          const diagnosis = diagnose(name, run, reference)
          return [name, { ...judge(name, run, fault, centers.variant), diagnosis }]
        }),
      )
    },
  }
}

/** Returns why a run under the plain scheduler is no valid reference. */
function plainFault({ home }: Centers, name: JobName, run: Run): string | undefined {
  const {
    result: [path, usual],
    resultOnOneNode = usual,
    differsAtSouth,
  } = jobNamed(name)
  const content = home.scheduler === 'slurm' ? usual : resultOnOneNode
  const result = run.files.get(path)
  const works =
    result !== undefined && ((home.id === 'south' && differsAtSouth) || content.test(result))
  const fault = works ? run.failure : `${path} has ${JSON.stringify(result)}`
  return fault && `${name}: ${fault}\n${diagnose(name, run, run)}`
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
