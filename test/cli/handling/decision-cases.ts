// Lists kinds of jobs and sites, and describes what each way to submit decides for one of them.

import { mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { planJob } from '../../../cli/agent/native/snapshot.ts'
import { registerJob } from '../../../cli/agent/overflow/plan.ts'
import { previewOverflow } from '../../../cli/agent/overflow/preview.ts'
import type { Context as Command } from '../../../cli/base/command.ts'
import { CommandFailure, staying } from '../../../cli/base/failure.ts'
import { readNative } from '../../../cli/batch/native/native-job.ts'
import type { TravelPlan } from '../../../cli/batch/native/native-records.ts'
import { previewNative } from '../../../cli/batch/native/submit-native.ts'
import { parseJobs } from '../../../node/overflow/slurm-job.ts'
import { parseSealed } from '../../../protocol/base/envelope.ts'
import { isScheduled } from '../../../protocol/handling/handling.ts'
import type { Context } from '../../harness.ts'
import { slurmRecord } from '../../node/overflow/slurm-record.ts'
import { fixtureNode, run } from '../fixture-node.ts'

interface Job {
  readonly lines?: string
  readonly startsAnywhere?: true
  readonly env?: Record<string, string>
  /** Slurm's record, and the launch of its proxy. */
  readonly fields?: object
  readonly launch?: object
}

export const jobs: Record<string, Job> = {
  plain: {},
  'only the home': { lines: '#GRID --sites home' },
  'the name of the home': { lines: '#GRID --sites a.example' },
  'another site': { lines: '#GRID --sites b.example' },
  'both sites': { lines: '#GRID --sites a.example,b.example' },
  'any other site': { lines: '#GRID --sites remote' },
  'declared inputs': { lines: '#GRID --in input' },
  'declared inputs at another site': { lines: '#GRID --in input --sites b.example' },
  'an input for each task': { lines: '#GRID --each input' },
  'no share': { lines: '#GRID --no-share' },
  'own cores': { lines: '#GRID --cores 2' },
  'permitted submissions': {
    lines: '#GRID --may-submit 5 --sites a.example,b.example\nsbatch input',
  },
  submissions: { lines: 'sbatch input' },
  'no rerun': { lines: '#SBATCH --no-requeue' },
  hold: { lines: '#SBATCH --hold' },
  'one task at a time': { lines: '#SBATCH --array 1-4%1' },
  reservation: { lines: '#SBATCH --reservation course' },
  'an unknown option': { lines: '#SBATCH --unheard-of' },
  debugger: { lines: 'gdb --batch true' },
  lock: { lines: 'flock input true' },
  secret: { lines: 'echo $API_TOKEN', env: { API_TOKEN: 'x' } },
  'no check': { env: { GRIDNODE_BATCH_CHECK: 'off', GRIDNODE_SHARE: '.' } },
  'no agent': { env: { GRIDNODE_BATCH_HELPER: 'off' } },
  'no start directory': { startsAnywhere: true },
}

export const records: Record<string, Job> = {
  licenses: { fields: { Licenses: 'solver:1' } },
  'a reservation': { fields: { Reservation: 'course' } },
  'a heterogeneous job': { fields: { HetJobID: '7' } },
  'a container': { fields: { Container: '/bundle' } },
  'a burst buffer': { fields: { BurstBuffer: 'capacity=1' } },
  'another resource': { fields: { 'tres-per-node': 'gres/fpga:1' } },
  'standard input': { launch: { files: { stdin: '/in', stdout: '/o', stderr: '/o' } } },
  'an invalid argument': { launch: { args: ['\uFFFD'] } },
  "a plugin's option": { env: { SLURM_SPANK__SLURM_SPANK_OPTION_x_y: '1' } },
  "another scheduler's variable": { lines: 'echo $PBS_JOBID', env: { PBS_JOBID: '7' } },
  'a binary script': { launch: { script: Buffer.from('\x7fELF\0') } },
  'a Nextflow task with a queue': { lines: '#SBATCH -p main,grid\nNXF_ENTRY=main' },
  'a Nextflow task without a queue': { lines: '#SBATCH --partition=main,grid\nNXF_ENTRY=main' },
  'a Nextflow task that may run anywhere': {
    lines: '#SBATCH -p main,grid\nNXF_ENTRY=main',
    env: { GRIDNODE_BATCH_OPTIONS: '--sites=anywhere' },
  },
  'an inaccessible directory': { fields: { WorkDir: '/nowhere' } },
}

const copies = {
  site: 'a.example',
  scheduler: 'embedded',
  homeAccess: 'view',
  account: userInfo().username,
  isOffered: true,
  noExport: [],
  exportedSoftware: [],
}

export const sites: Record<string, object> = {
  'a workstation': { ...copies, inPlace: true },
  'a lone workstation': { ...copies, inPlace: true, isAlone: true },
  'a site without in_place': copies,
}

function placeOf(ctx: Context, { lines = '', env, startsAnywhere }: Job) {
  const base = realpathSync(ctx.tmp())
  const [cwd, HOME, bin] = ['job', 'home', 'bin'].map((name) => join(base, name)) as string[]
  for (const path of [cwd, HOME, bin]) mkdirSync(path!)
  const script = `#!/bin/bash\n#SBATCH -t 5\n${lines}\n${startsAnywhere ? '' : 'cd .'}\ncat input\n`
  writeFileSync(join(cwd!, 'job.sh'), script)
  writeFileSync(join(cwd!, 'input'), 'text\n')
  return { cwd: cwd!, bin: bin!, script, env: { HOME, PATH: `${bin}:/usr/bin:/bin`, ...env } }
}

interface Sent {
  readonly check?: readonly string[] | undefined
}

function checkText({ check }: Sent): string {
  return check === undefined ? 'unchecked' : `checked (${check.join()})`
}

function bodyOf(note: string): Record<string, unknown> {
  const sealed = parseSealed(note, { bytesMax: 1_000_000 })
  return sealed.ok ? (sealed.value.body as Record<string, unknown>) : {}
}

/** Returns what `quote --all` says of the job with sbatch. */
export async function quoted(
  ctx: Context,
  policy: object,
  job: Job,
  sinfo?: string,
): Promise<string> {
  const { cwd, env, bin } = placeOf(ctx, job)
  if (sinfo) writeFileSync(join(bin, 'sinfo'), `#!/bin/sh\n${sinfo}\n`, { mode: 0o755 })
  const { directory, stop } = await fixtureNode(ctx, routesAt(policy))
  const options = { cwd, env: { ...env, PATH: bin, GRIDNODE_BATCH_HELPER: 'off' } }
  const { out } = await run(ctx, ['quote', '--dir', directory, '--all', 'job.sh'], options)
  await stop()
  return out.split('with gridnode submit')[0]!
}

function routesAt(policy: object) {
  return {
    'POST /v1/preflight/share': { json: policy },
    'GET /v1/info': { json: { site: 'a.example' } },
    'GET /v1/offers': { json: [{ site: 'a.example' }, { site: 'b.example' }] },
    'POST /v1/jobs': { json: { job: '0123456789ab', already: false } },
  }
}

/** Runs a command at a site without a scheduler's own commands. */
export async function submitted(ctx: Context, command: string, policy: object, job: Job) {
  const { cwd, env } = placeOf(ctx, job)
  const { directory, asked, stop } = await fixtureNode(ctx, routesAt(policy))
  const words =
    command === 'submit'
      ? ['submit', '--dir', directory]
      : ['compat', '--dir', directory, '--as', 'slurm/sbatch', '--']
  const options = { cwd, env: { ...env, PATH: '/nowhere', GRIDNODE_BATCH_HELPER: 'off' } }
  const { code, err } = await run(ctx, [...words, 'job.sh'], options)
  await stop()
  const posted = asked.find(({ path }) => path === '/v1/jobs')?.text
  if (code !== 0 || !posted) return `exit code ${code}: ${err.split('\n', 1)[0]}`
  const notes = posted.startsWith('{"') ? JSON.parse(posted) : { job: posted }
  const [document, alter] = [bodyOf(notes.job), JSON.stringify(bodyOf(notes.alter ?? ''))]
  const cause = asked.find(({ path }) => path.endsWith('/stay'))?.text
  return [
    alter.includes('in_place') ? 'in place' : alter.includes('as_owner') ? 'own copy' : 'copy',
    `place ${String(document['place'])}`,
    ...(cause ? [`stays for ${JSON.parse(cause).cause.code}`] : []),
    checkText(document),
  ].join(', ')
}

function commandAt(ctx: Context, place: ReturnType<typeof placeOf>, scheduler: string): Command {
  const sink = { write: async () => undefined, tty: false, columns: () => Infinity }
  const responses: Record<string, unknown> = {
    'POST /v1/preflight/share': { ...copies, scheduler, account: 'gridjob', inPlace: true },
    'POST /v1/preflight': { budget: '1', notes: [] },
    'GET /v1/info': { site: 'a.example', federationName: 'fed' },
    'GET /v1/peers': [{ site: 'b.example' }, { site: 'down.example' }],
    'GET /v1/offers': [{ site: 'a.example' }, { site: 'b.example' }],
  }
  return {
    terminal: { ...place, out: sink, err: sink, nowEpochMs: Date.now },
    directory: ctx.tmp(),
    client: () => ({ call: async (route: string) => responses[route] }),
  } as unknown as Command
}

async function leaving(context: Command, plan: () => Promise<TravelPlan | undefined>) {
  try {
    const found = await plan()
    if (!found) return 'bypassed'
    return `may leave, ${checkText((await planJob({ context, plan: found })).options.facts ?? {})}`
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error
    const text = error.message.split('\n', 1)[0]!.replaceAll(context.terminal.cwd, '.')
    return `stays for ${error.stayCause?.code ?? error.code}: ${text}`
  }
}

/** Previews the scheduler's own command. */
export function queued(ctx: Context, dialect: 'slurm' | 'pbs' | 'grid_engine', job: Job) {
  const place = placeOf(ctx, job)
  const programs = { slurm: ['sbatch'], pbs: ['qsub'], grid_engine: ['qsub', 'qconf'] }[dialect]
  for (const name of programs) writeFileSync(join(place.bin, name), '', { mode: 0o755 })
  const context = commandAt(ctx, place, dialect.replace('_', '-'))
  return leaving(context, async () => {
    const options = dialect === 'grid_engine' && !job.startsAnywhere ? ['-cwd'] : []
    using reading = await readNative(context, dialect, [...options, 'job.sh'])
    const { handling, plan } = (await previewNative(context, dialect, reading))!
    const [stay] = isScheduled(handling) ? handling.stays : []
    if (stay) throw staying(stay.cause, stay.text)
    return plan
  })
}

/** Returns whether Slurm's own sbatch gets a job. */
export async function goesToSlurm(ctx: Context, job: Job): Promise<boolean> {
  const place = placeOf(ctx, job)
  writeFileSync(join(place.bin, 'sbatch'), '', { mode: 0o755 })
  const context = commandAt(ctx, place, 'slurm')
  using reading = await readNative(context, 'slurm', ['job.sh'])
  return isScheduled((await previewNative(context, 'slurm', reading))!.handling)
}

/** Registers a job from Slurm's record, as the agent of a proxy does. */
export function forwarded(ctx: Context, job: Job) {
  const place = placeOf(ctx, job)
  const { cwd, env, script } = place
  const context = commandAt(ctx, { ...place, env: { HOME: env.HOME, PATH: env.PATH } }, 'slurm')
  const Requeue = script.includes('--no-requeue') ? '0' : '1'
  const [record] = parseJobs(slurmRecord({ WorkDir: cwd, Name: 'job', Requeue, ...job.fields }))
  const files = { stdin: '/dev/null', stdout: `${cwd}/out`, stderr: `${cwd}/out` }
  const launch = { script: Buffer.from(script), args: [], env, umask: 0o022, files, empty: [] }
  const start = { job: record, launch: { ...launch, directory: cwd, ...job.launch } }
  return leaving(context, async () => {
    let plan: TravelPlan | undefined
    const put = (_: string, stored: { plan: TravelPlan }) => (plan = stored.plan)
    const slurm = { partitions: async () => [] }
    const agent = { context, slurm, partition: 'grid', records: { jobs: { put } } }
    const candidate = {
      id: 7,
      key: '',
      start,
      hasComputePartition: true,
      submittedEpochMs: Date.now(),
    }
    await registerJob(agent as never, candidate as never)
    return plan
  })
}

/** Plans a script for overflow as `quote` does, without a record of Slurm. */
export function predicted(ctx: Context, job: Job) {
  const place = placeOf(ctx, job)
  const context = commandAt(ctx, place, 'slurm')
  const partition = { name: 'grid', nodes: 4, features: ['skylake'], isShared: false }
  return leaving(context, () => previewOverflow(context, partition, { ...place, args: [] }))
}
