// [ADMIT-6] Decides whether a job's owner wants overflow, and may use it. Slurm checks the access to a
// partition only when it starts a job there, and the job's files leave before that.

import { run } from '../../scheduler/processes/exec.ts'
import { clock } from '../../system/clock.ts'
import { slurmEnvironment } from '../settings.ts'
import type { Fields } from '../setup/slurm-conf.ts'
import { isOptedIn, readEnrolled, readOwner } from './opt-in.ts'
import { command, type QueuedJob } from './slurm.ts'
import type { Service } from './state.ts'

const rememberedMs = 20_000

/** `no`: overflow does not concern the job. `denied`: it names the partition without access to it. */
export type Consent = 'yes' | 'no' | 'denied'

export function openConsent(service: Service) {
  const { settings, market, paths } = service
  const known = new Map<string, unknown>()
  let clearedMs = 0
  const remembered = <T>(key: string, read: () => T): T => {
    return known.getOrInsertComputed(key, read) as T
  }
  const output = (...argv: string[]) => remembered(argv.join(' '), () => command(settings, argv))

  /** `id` fails if one of the groups has no name, but still prints the others. */
  async function groupsOf(uid: number): Promise<string> {
    const options = { timeoutMs: rememberedMs, env: slurmEnvironment(settings), cwd: '/' }
    const { stdout, stderr } = await run(['id', '-Gnz', '--', String(uid)], options)
    if (stdout === '') throw new Error(stderr.trim())
    return stdout
  }

  /** Slurm applies a list of accounts to their children too. */
  async function accountsOf({ account, qos }: QueuedJob): Promise<string[]> {
    const text =
      qos && (await output('sacctmgr', '-nP', 'show', 'assoc', 'format=Account,ParentName'))
    const names = new Set([account])
    for (const name of names) {
      for (const line of text.split('\n'))
        if (line.startsWith(`${name}|`) && !line.endsWith('|')) names.add(line.split('|')[1]!)
    }
    return [...names]
  }

  async function allows(partition: Fields, job: QueuedJob): Promise<boolean> {
    const lists = {
      groups: async () =>
        (await remembered(`groups ${job.uid}`, () => groupsOf(job.uid))).split('\0'),
      accounts: () => accountsOf(job),
      qos: async () => [job.qos],
    }
    for (const [key, own] of Object.entries(lists)) {
      const allowed = partition.get(`allow${key}`)?.replace(/^ALL$/, '')
      const names = (allowed || partition.get(`deny${key}`))?.split(',')
      if (names && (await own()).some((name) => names.includes(name)) !== !!allowed) return false
    }
    return partition.get('rootonly') !== 'YES'
  }

  async function refusalOf(
    job: QueuedJob,
  ): Promise<'overflow_off' | 'overflow_denied' | undefined> {
    if (clock.monotonicMs() > clearedMs + rememberedMs) {
      known.clear()
      clearedMs = clock.monotonicMs()
    }
    if (!job.partitions.includes(settings.partition)) {
      const owner = await remembered(`owner ${job.uid}`, () => readOwner(job.uid))
      const enrolled = remembered('enrolled', () => readEnrolled(paths.state))
      if (!owner || !isOptedIn(owner, job.account, enrolled)) return 'overflow_off'
    }
    for (const partition of service.cluster.partitions) {
      const key = `${partition.get('partitionname')} ${job.uid} ${job.account} ${job.qos}`
      if (!(await remembered(key, () => allows(partition, job)))) return 'overflow_denied'
    }
    return undefined
  }

  async function of(job: QueuedJob): Promise<Consent> {
    const isNamed = job.partitions.includes(settings.partition)
    if (await refusalOf(job)) return isNamed ? 'denied' : 'no'
    // A job of the batch commands finds other sites itself, unless its owner may not hold it.
    const native = await remembered(`native ${job.arrayId}`, () => market.nativeState(job))
    return native === 'unknown' || (isNamed && native === 'stays') ? 'yes' : 'no'
  }

  /** Reads the owner's choice and the administrator's again. */
  async function isCurrent(job: QueuedJob): Promise<boolean> {
    for (const key of [`owner ${job.uid}`, 'enrolled']) known.delete(key)
    return !(await refusalOf(job))
  }

  return { of, refusalOf, isCurrent }
}
