// Sends the same scripts through `gridnode submit`, the batch commands, `POST /v1/jobs` and the
// console's draft, and compares the jobs. `commonPart` and each case's `except` list the intended
// differences.

import { mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { databaseName } from '../../../node/site/open-site.ts'
import { openStore } from '../../../node/store/level.ts'
import type { DraftResponse } from '../../../protocol/api/drafts.ts'
import { type ApiError, type JobDetail, type SubmitResponse } from '../../../protocol/api/jobs.ts'
import { decimalOf } from '../../../protocol/base/decimal-id.ts'
import { unshape } from '../../../protocol/base/shape.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { jobIdOf, signJob } from '../../../protocol/rules/jobs/job.ts'
import { jobDocument } from '../../../protocol/scripts/job-document.ts'
import { fixedZone } from '../../../protocol/scripts/job-times.ts'
import { assert, suite } from '../../harness.ts'
import { run } from '../command.ts'
import { openFederation } from '../federation.ts'
import type { Site } from '../site.ts'
import { openCallers, type Identity } from './callers.ts'

const t = suite('submission paths')

const paths = ['submit', 'batch', 'api', 'console'] as const
type Path = (typeof paths)[number]
/** A job document with its constraints. */
type Job = Readonly<Record<string, unknown>>
/** Some fields of the job, or the error message. */
type Expected = Job | RegExp

interface Fixture {
  /** Held jobs: `part-1`, and two named `part-2`, in the order of submission. */
  readonly parts: readonly [string, string, string]
  /** The id prefix of two other jobs. */
  readonly sharedPrefix: string
  readonly cwd: string
}

interface Case {
  readonly name: string
  readonly directives: (fixture: Fixture) => string
  readonly commands?: string
  readonly expected: (fixture: Fixture) => Expected
  readonly except?: (fixture: Fixture) => Partial<Record<Path, Expected>>
}

const dayMs = 86_400_000
const today = Math.floor(Date.now() / dayMs) * dayMs
const dateIn = (days: number): string => new Date(today + days * dayMs).toISOString().slice(0, 10)
const after = (kind: string, ...jobs: readonly string[]): Job => ({
  after: jobs.map((job) => ({ kind, job, delay_seconds: 0 })),
})
const noDirectory = /working directory \S+ is not supported/

const cases: readonly Case[] = [
  {
    name: "#GRID lines override scheduler directives, which override the site's defaults",
    directives: () => '#SBATCH -c 2 --mem=300M -a 1-4%2\n#GRID --mem 200 --max-sites 2',
    expected: () => ({ cores: 2, memory_mib: 200, walltime_seconds: 420, sites_max: 2 }),
  },
  {
    name: '--nodes multiplies the resources, and --sites accepts a place',
    directives: () => '#SBATCH --mem=100M\n#GRID --nodes 3 --ntasks-per-node 2 --sites home',
    expected: () => ({ cores: 6, memory_mib: 300, place: 'home', sites: [] }),
  },
  {
    name: 'begin time, latest start and deadline become the same timestamps',
    directives: () =>
      `#SBATCH -b ${dateIn(2)} --deadline=${dateIn(4)}\n#GRID --start-by ${dateIn(3)}`,
    expected: () => ({
      begin_ms: today + 2 * dayMs,
      start_by_ms: today + 3 * dayMs,
      deadline_ms: today + 4 * dayMs,
    }),
  },
  {
    name: 'a name pattern selects all matching jobs',
    directives: () => '#$ -hold_jid part-*',
    expected: ({ parts }) => after('afterany', ...parts.toReversed()),
  },
  {
    name: "a name selects the newest job, but all jobs with Grid Engine's qsub",
    directives: () => '#$ -hold_jid part-2',
    expected: ({ parts }) => after('afterany', parts[2]),
    except: ({ parts }) => ({ batch: after('afterany', parts[2], parts[1]) }),
  },
  {
    name: "an unknown name is an error, except with Grid Engine's qsub",
    directives: () => '#$ -hold_jid nothing',
    expected: () => /dependency nothing not found among your jobs/,
    except: () => ({ batch: { after: undefined } }),
  },
  {
    name: 'an ambiguous id prefix is an error',
    directives: ({ sharedPrefix }) => `#$ -hold_jid ${sharedPrefix}`,
    expected: () => /matches several job ids; add more digits/,
  },
  {
    name: 'a dependency that is repeated by name, id and decimal id counts once',
    directives: ({ parts: [job] }) =>
      `#SBATCH -d afterok:part-1:${decimalOf(job)}:${decimalOf(job)}[]:part-1`,
    expected: ({ parts }) => after('afterok', parts[0]),
  },
  {
    name: 'a dependency on a task is an error',
    directives: ({ parts }) => `#SBATCH -d afterok:${decimalOf(parts[0])}_1`,
    expected: () => /is a task; a job can depend only on entire jobs/,
  },
  {
    name: '$PWD is the submission directory',
    directives: () => '#SBATCH --chdir=$PWD/.',
    expected: () => ({ seen_at: undefined }),
    except: ({ cwd }) => ({ batch: { seen_at: cwd } }),
  },
  {
    name: '$PWD/sub needs a submission directory, which the API and the console lack',
    directives: () => '#SBATCH --chdir=$PWD/sub',
    expected: ({ cwd }) => ({ seen_at: join(cwd, 'sub') }),
    except: () => ({ api: noDirectory, console: noDirectory }),
  },
  {
    name: 'an absolute working directory is normalized',
    directives: ({ cwd }) => `#SBATCH --chdir=${cwd}/./sub/`,
    expected: ({ cwd }) => ({ seen_at: join(cwd, 'sub') }),
  },
  {
    name: 'only the batch commands, which send the directory, accept a relative one',
    directives: () => '#SBATCH --chdir=sub',
    expected: () => noDirectory,
    except: ({ cwd }) => ({ batch: { seen_at: join(cwd, 'sub') } }),
  },
  {
    name: '[INHERIT-7] every path states the same appends',
    directives: () => '#SBATCH --array=1-3',
    commands: 'O=${O:-t.csv}; cd "$SLURM_SUBMIT_DIR/logs"; echo 1 >>$O; rm -f b; echo 1 >>b',
    expected: () => ({
      redirections: [
        { mode: 'append', pattern: 'logs/t.csv' },
        { mode: 'overwrite', pattern: 'logs/b' },
        { mode: 'append', pattern: 'logs/b' },
      ],
    }),
  },
]

/** Removes the fields that differ by design for every script. */
function commonPart(job: Job, path: Path): Job {
  // Each path signs with a key of its own, and chooses a nonce.
  // [MISS-8] Only the commands have local files that a task can miss, or list [MISS-11].
  const signing = ['key', 'nonce', 'check', 'inputs', 'inputs_bytes']
  // The batch commands send and return the whole directory, name the output files as the scheduler
  // does, and pass on the user's environment.
  const ofBatch = ['outputs', 'seen_at', 'streams', 'environment', 'process', 'slurm_paths']
  const omitted = path === 'batch' ? [...signing, ...ofBatch] : signing
  return Object.fromEntries(Object.entries(job).filter(([name]) => !omitted.includes(name)))
}

let fixture: Fixture
/** For each case and path, the job or the error message. */
const results = new Map<Case, Record<Path, Job | string>>()

t.before(async (ctx) => {
  const sites = [{ name: 'a.example', cores: 2 }]
  const site = (await openFederation(ctx, { sites, isRemote: true })).site('a.example')
  writeFileSync(join(site.directory, 'job-defaults'), '--walltime 7m --cores 1 --memory 100MiB\n')
  const callers = openCallers(ctx, site)
  const folder = realpathSync(ctx.tmp())
  const cwd = join(folder, 'work')
  mkdirSync(join(cwd, 'sub'), { recursive: true })
  const [token] = callers.token('ada', 'portal', '--may', 'all')
  const { session } = await callers.openBrowser('ada')
  const post = async (body: object): Promise<Submitted> => {
    const { text } = await token.send({
      method: 'POST',
      url: '/v1/jobs',
      body: JSON.stringify(body),
    })
    const response = JSON.parse(text) as SubmitResponse | ApiError
    return 'error' in response ? response.error.message : { id: response.job }
  }
  const ada = callers.local('ada')
  const submitHeld = async (note: string): Promise<string> =>
    (await site.client.post<SubmitResponse>('/v1/jobs', note)).job
  const parts: string[] = []
  for (const name of ['part-1', 'part-2', 'part-2']) {
    parts.push(await submitHeld(heldJob(ada, name, parts.length).note))
  }
  const twins = jobsWithSharedPrefix(ada)
  for (const { note } of twins) await submitHeld(note)
  fixture = { parts: [parts[0]!, parts[1]!, parts[2]!], sharedPrefix: twins[0]!.prefix, cwd }

  writeFileSync(join(folder, 'key'), Buffer.from(ada.signer.key.secretKey).toString('hex'), {
    mode: 0o600,
  })
  const env = {
    GRIDNODE_DIR: site.directory,
    GRIDNODE_USER: 'ada',
    GRIDNODE_USER_KEY: join(folder, 'key'),
    GRIDNODE_BATCH_HELPER: 'off',
    HOME: join(folder, 'home'),
    GRIDNODE_SHARE: '',
    TZ: 'UTC',
  }
  const command = async (program: string, ...words: string[]): Promise<Submitted> => {
    const { code, out, err } = await run(program, words, { env, cwd })
    const id = out.trim().split('.')[0]!
    return code !== 0 ? err : { id: (await site.client.get<JobDetail>(`/v1/jobs/${id}`)).job }
  }
  const bin = join(folder, 'bin')
  for (const flavor of ['slurm', 'grid_engine']) {
    await run(site.program, ['compat', '--flavor', flavor, join(bin, flavor)], { env })
  }

  const submitted = new Map<Case, Record<Exclude<Path, 'console'>, Submitted>>()
  const drafts = new Map<Case, Job | string>()
  for (const one of cases) {
    const directives = one.directives(fixture)
    // A begin time keeps the jobs from running.
    const deferred = directives.includes(' -b ') ? '' : `#GRID --begin ${dateIn(1)}\n`
    const script = `#!/bin/sh\n${directives}\n${deferred}#GRID --name job\n${one.commands ?? 'true'}\n`
    writeFileSync(join(cwd, 'job.sh'), script)
    // These jobs are not checked, so they must share their directory, unless it is empty.
    env.GRIDNODE_SHARE = directives.includes('sub') ? '' : '.'
    const [submit, batch, api, draft] = await Promise.all([
      command(site.program, 'submit', '--quiet', 'job.sh'),
      directives.startsWith('#$')
        ? command(join(bin, 'grid_engine/qsub'), '-terse', 'job.sh')
        : command(join(bin, 'slurm/sbatch'), '--parsable', 'job.sh'),
      post({ script }),
      draftOf(site, session, script),
    ])
    submitted.set(one, { submit, batch, api })
    drafts.set(one, draft)
  }

  await site.stop()
  const store = await openStore(join(site.directory, databaseName))
  const stored = async (job: Submitted): Promise<Job | string> => {
    if (typeof job === 'string') return job
    const { document } = (await store.get('jobNotes', job.id)) as CoreTables['jobNotes']
    const control = (await store.get('jobOrders', job.id)) as CoreTables['jobOrders'] | undefined
    return unshape({ ...document, ...control?.changed }) as Job
  }
  for (const [one, { submit, batch, api }] of submitted) {
    const jobs = {
      submit: await stored(submit),
      batch: await stored(batch),
      api: await stored(api),
    }
    results.set(one, { ...jobs, console: drafts.get(one)! })
  }
  await store.close()
})

for (const one of cases) {
  t(one.name, () => {
    const jobs = results.get(one)!
    const except = one.except?.(fixture) ?? {}
    for (const path of paths) {
      const [job, expected] = [jobs[path], except[path] ?? one.expected(fixture)]
      if (expected instanceof RegExp) {
        assert.match(typeof job === 'string' ? job : `${path} accepts the script`, expected, path)
        continue
      }
      assert.ok(typeof job !== 'string', `${path}: ${JSON.stringify(job)}`)
      for (const [name, value] of Object.entries(expected)) {
        assert.equal([path, name, job[name]], [path, name, value])
      }
      if (path in except || typeof jobs.submit === 'string') continue
      assert.equal([path, commonPart(job, path)], [path, commonPart(jobs.submit, path)])
    }
  })
}

/** A job's id, or the error message. */
type Submitted = { readonly id: string } | string

function heldJob({ user, key, signer }: Identity, name: string, serial: number) {
  const document = jobDocument({
    options: { hold: true, memoryMib: 100 },
    fallbackName: name,
    script: '#!/bin/sh\n',
    args: [],
    inputs: { treeHash: '', sizeBytes: 0 },
    user: { name: user, publicKeyHex: key },
    nonce: serial.toString(16).padStart(32, '0'),
    env: {},
  })
  const { note, sid } = signJob(assert.accepted(document), signer)
  return { note, prefix: jobIdOf(sid).slice(0, 4) }
}

/** The prefix has a letter, so that it is not a decimal id. */
function jobsWithSharedPrefix(owner: Identity): readonly ReturnType<typeof heldJob>[] {
  const seen = new Map<string, ReturnType<typeof heldJob>>()
  for (let serial = 100; ; serial++) {
    const job = heldJob(owner, 'twin', serial)
    const twin = seen.get(job.prefix)
    if (twin && /[a-f]/.test(job.prefix)) return [twin, job]
    seen.set(job.prefix, job)
  }
}

/** Returns the job that a browser in UTC would sign, or the errors. */
async function draftOf(site: Site, session: string, script: string): Promise<Job | string> {
  const now = fixedZone(0).localTimeOf(Date.now())
  const { job, faults } = await new Promise<DraftResponse>((resolve, reject) => {
    const options = {
      socketPath: join(site.directory, 'console.sock'),
      method: 'POST',
      path: '/v1/view/draft',
      headers: { 'x-gridnode-session': session },
      agent: false,
    }
    request(options, (response) => resolve(json(response) as Promise<DraftResponse>))
      .on('error', reject)
      .end(JSON.stringify({ script, fileName: 'job.sh', args: '', options: [], now }))
  })
  if (!job) return faults.map(({ words }) => words).join('\n')
  const times = Object.entries(job.moments).map(([name, time]) => {
    assert.ok('at' in time)
    const [year, month, ...rest] = time.at
    return [name, Date.UTC(year, month - 1, ...rest)] as const
  })
  return { ...job.document, ...job.wishes, ...Object.fromEntries(times) }
}
