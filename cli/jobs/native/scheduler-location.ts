// Stores where a submission has found the scheduler, so that an agent that was started from the bare
// environment of cron or systemd controls the same one.

import { resolve } from 'node:path'
import type { Context } from '../../base/command.ts'
import { openTable } from '../../base/state-table.ts'
import type { Terminal } from '../../base/terminal.ts'

export type Place = Pick<Terminal, 'env' | 'cwd'>
type Location = Terminal['env']

const locating = new RegExp(
  '^(LD_LIBRARY_PATH|SLURM_(CONF|CONF_SERVER|CLUSTERS)|PBS_(CONF_FILE|DEFAULT|SERVER|EXEC|HOME)|' +
    'LSF_(ENV|SERVER|BIN|LIB)DIR|EGO_\\w+DIR|SGE_(ROOT|CELL|CLUSTER_NAME|QMASTER_PORT|EXECD_PORT)|' +
    'CONDOR_CONFIG|_(condor|CONDOR)_(SCHEDD_(HOST|NAME)|COLLECTOR_HOST)|FLUX_URI)$',
)

export function storeSchedulerLocation(context: Context): void {
  const [table, location] = [locations(context), locationOf(context.terminal)]
  if (JSON.stringify(table.get('last')) !== JSON.stringify(location)) table.put('last', location)
}

/** Returns a context for work on jobs that another process has submitted. */
export function withStoredScheduler(context: Context): Context {
  return Object.assign({ usesStoredScheduler: true }, context)
}

/** Returns the environment for the scheduler's commands: that of the job's submission, or of the latest. */
export function schedulerEnvironment(context: Context, job?: string): Terminal['env'] {
  const { env } = context.terminal
  const stored = 'usesStoredScheduler' in context && storedLocation(context, job)
  if (!stored) return env
  // This process's variables may locate another cluster, where the same IDs mean other jobs.
  const others = Object.entries(env).filter(([name]) => !locating.test(name))
  // An upgrade of the scheduler may have moved its commands.
  const PATH = [stored['PATH'], env['PATH']].filter(Boolean).join(':')
  return { ...Object.fromEntries(others), ...stored, PATH }
}

function storedLocation(context: Context, own: string | undefined): Location | undefined {
  const jobs = openTable<{ readonly plan?: Place }>(context, 'native')
  const submission = own === undefined ? undefined : jobs.get(own)?.plan
  return submission ? locationOf(submission) : locations(context).get('last')
}

function locations(context: Context) {
  return openTable<Location>(context, 'native-scheduler')
}

export function locationOf({ env, cwd }: Place): Location {
  const PATH = env['PATH']?.split(':').map((entry) => resolve(cwd, entry))
  const variables = Object.entries(env).filter(([name]) => locating.test(name))
  return { ...Object.fromEntries(variables), PATH: PATH?.join(':') ?? '' }
}
