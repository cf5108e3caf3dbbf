// Selects the environment variables to include in a job document, and lists those that are omitted.

import { ok, refuse, type Outcome } from '../base/outcome.ts'
import {
  encodeVariables,
  isPossibleVariable,
  isSchedulerVariable,
  isSessionVariable,
} from '../rules/jobs/job-variables.ts'
import type { Dialect, JobDocument } from '../rules/jobs/job.ts'
import { isPlainValue, looksSecret } from '../rules/jobs/secret-variables.ts'
import { hasQuery, urlsOf } from './options/data-options.ts'
import type { JobOptions } from './options/job-options.ts'
import { runVariablesOf } from './options/uniform-nodes.ts'

interface EnvironmentRequest {
  readonly options: JobOptions
  readonly env: Readonly<Record<string, string | undefined>>
  readonly dialect?: Dialect | undefined
}

interface BadVariable {
  readonly reason: 'bad_job'
  readonly detail: string
}

/** The names of the submitter's variables that are not sent, by reason. */
interface Withheld {
  readonly secret: string[]
  /** [VAR-14] Nothing that the job is known to run or read mentions them. */
  readonly unmentioned: string[]
  /** The value is too long, or the name is invalid. */
  readonly unfit: string[]
  /** Settings for this site's scheduler, which may be invalid at another site. */
  readonly scheduler: string[]
}

const bad = (detail: string) => refuse<BadVariable>({ reason: 'bad_job', detail })

/** Leaves space for the script in a 1 MiB document, even if the text needs escaping. */
const inheritedLengthMax = 400_000

/** Variables that every login has, or that the batch commands read as options. */
const commonSettings = new RegExp(
  '^(SBATCH_.*|SLURM_(CONF.*|TIME_FORMAT|CLUSTERS|HOME|ROOT|DIR)|' +
    'PBS_(CONF_FILE|EXEC|HOME|SERVER|DEFAULT|DPREFIX)|SGE_(ROOT|CELL|CLUSTER_NAME|ARCH|.*_PORT)|' +
    'LSB_(DEFAULT.*|SHAREDIR|CONFDIR))$',
)

export function environmentOf(
  request: EnvironmentRequest,
): Outcome<JobDocument['environment'], BadVariable> {
  const { options, env, dialect } = request
  const named = new Map(runVariablesOf(options, dialect).map(({ name, value }) => [name, value]))
  // Set as in sbatch, so that the host preserves the output from before a requeue.
  if (dialect === 'slurm' && options.appendStdout) named.set('SLURM_OPEN_MODE', 'a')
  for (const { name, value = env[name] } of options.environment ?? []) {
    // Schedulers ignore variables that are not set.
    if (value === undefined && dialect !== undefined) continue
    if (value === undefined) {
      return bad(`variable ${name} is not set; use --env ${name}=VALUE`)
    }
    if (!isPossibleVariable(name, value)) {
      return bad(
        `invalid variable ${JSON.stringify(name.slice(0, 80))}: expected a name without spaces ` +
          'and a value of at most 130000 bytes',
      )
    }
    named.set(name, value)
  }
  return ok(encodeVariables({ named, inherited: inheritedVariables(request).sent }))
}

/** Returns the submitter's variables that the job inherits implicitly, and those withheld. */
export function inheritedVariables({ options, env }: EnvironmentRequest): {
  readonly sent: ReadonlyMap<string, string>
  readonly withheld: Withheld
} {
  const sent = new Map<string, string>()
  const withheld: Withheld = { secret: [], unmentioned: [], unfit: [], scheduler: [] }
  const isWhole = options.wholeEnvironment === true
  const named = new Set(
    [...(options.runVariables ?? []), ...(options.environment ?? [])]
      .filter(({ name, value }) => (value ?? env[name]) !== undefined)
      .map(({ name }) => name),
  )
  // Inside a job, the scheduler's variables describe that job.
  const isInJob = ['SLURM_JOB_ID', 'PBS_JOBID', 'LSB_JOBID', 'SGE_TASK_ID'].some((id) => id in env)
  const isUrlSecret = urlSecretCheck(options)
  const selected = options.selectedVariables && new Set(options.selectedVariables)
  let remaining = inheritedLengthMax
  for (const [name, value] of Object.entries(env)) {
    if (value === undefined || named.has(name)) continue
    if (!isWhole && !options.inheritedVariables?.includes(name)) continue
    const isSecret = looksSecret(name, value) && !isPlainValue(value)
    if (isSessionVariable(name, value)) {
      const isExpected = isInJob || !isSchedulerVariable(name) || commonSettings.test(name)
      if (!isExpected) withheld.scheduler.push(name)
    } else if (isUrlSecret(name, value) || (isSecret && !selected?.has(name)))
      withheld.secret.push(name)
    else if (selected?.has(name) === false) withheld.unmentioned.push(name)
    else if (!isPossibleVariable(name, value) || name.length + value.length > remaining) {
      withheld.unfit.push(name)
    } else {
      sent.set(name, value)
      remaining -= name.length + value.length
    }
  }
  return { sent, withheld }
}

/** [DATA-8] Detects variables with the token or query of one of the job's URLs, whatever their name. */
function urlSecretCheck(options: JobOptions): (name: string, value: string) => boolean {
  const urls = urlsOf(options)
  const tokens = new Set(urls.map(({ token }) => token))
  const queries = urls
    .filter(({ url }) => hasQuery(url))
    .map(({ url }) => url.slice(url.indexOf('?') + 1))
  return (name, value) =>
    tokens.has(name) || queries.some((query) => value === query || value.includes(`?${query}`))
}
