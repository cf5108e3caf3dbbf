// Runs Slurm's commands as the owner of the forwarded jobs. Concurrent queries share one command, so
// that the load on the controller does not grow with the number of proxies.

import { sharedRuns } from '../../../node/overflow/shared-runs.ts'
import { jobFormat, parseJobs, type SlurmJob } from '../../../node/overflow/slurm-job.ts'
import type { Context } from '../../base/command.ts'
import { failure, messageOf } from '../../base/failure.ts'
import { openOwnerScheduler } from '../../jobs/native/owner-scheduler.ts'
import { parsePartitions, type Partition } from './partitions.ts'

/** Each method throws if the controller does not respond. A control method returns Slurm's refusal. */
export interface Slurm {
  /** Returns undefined if Slurm no longer has the job. */
  job(id: number): Promise<SlurmJob | undefined>
  /** Returns when the controller was started. */
  bootEpochMs(): Promise<number>
  partitions(): Promise<Partition[]>
  cancel(job: SlurmJob): Promise<string | undefined>
}

/** A query is two requests, and `rl_enable` allows a user two a second by default. */
const queryGapMs = 1_500
const partitionsMsMax = 60_000

export async function openSlurm(context: Context): Promise<Slurm> {
  const { shell, signal } = await openOwnerScheduler(context, 'slurm')
  const { isUnanswered } = await import('../../../node/scheduler/native/observe.ts')
  const control = async (...argv: string[]): Promise<string | undefined> => {
    const { code, stdout, stderr } = await shell.run({ argv }, signal)
    if (code === 0) return undefined
    const message = (stderr || stdout).trim()
    if (isUnanswered(message)) throw failure('scheduler_down', `${argv[0]}: ${message}`)
    return message
  }
  const list = async (ids: readonly number[]): Promise<SlurmJob[]> => {
    // With several IDs and no user, the controller would send the entire queue.
    const selection = [`--user=${process.getuid!()}`, `--jobs=${[...new Set(ids)].join(',')}`]
    const argv = [
      'squeue',
      '--all',
      '--local',
      '--array',
      '--noconvert',
      '-h',
      '-t',
      'all',
      ...selection,
      '-O',
      jobFormat,
    ]
    const { code, stdout, stderr } = await shell.run({ argv }, signal)
    if (code === 0 || /invalid job id/i.test(stderr)) return parseJobs(stdout)
    throw failure('scheduler_down', `squeue: ${stderr.trim()}`)
  }
  const output = (...argv: string[]): Promise<string> =>
    shell.output(argv, signal).catch((error: unknown) => {
      throw failure('scheduler_down', messageOf(error))
    })
  let known: { readonly epochMs: number; readonly partitions: Partition[] } | undefined
  const query = sharedRuns(list, () => context.terminal.sleep(queryGapMs))
  return {
    job: async (id) => (await query(id)).find((one) => one.id === id),
    async bootEpochMs() {
      const config = await output('scontrol', 'show', 'config')
      return Number(/^BOOT_TIME *= *(\d+)$/m.exec(config)?.[1] ?? 0) * 1_000
    },
    async partitions() {
      const now = context.terminal.nowEpochMs()
      if (known && now - known.epochMs < partitionsMsMax) return known.partitions
      const show = (what: string) => output('scontrol', '--all', '-o', 'show', what)
      const texts = await Promise.all([show('partitions'), show('config')])
      known = { epochMs: now, partitions: parsePartitions(...texts) }
      return known.partitions
    },
    cancel: ({ name }) => control('scancel', name),
  }
}
