// [PROXY-11] Runs the self-test once for each version of Slurm, and keeps jobs at home until it passes.

import { join } from 'node:path'
import { clock } from '../../../system/clock.ts'
import { entropy } from '../../../system/entropy.ts'
import { messageOf } from '../../../system/failure.ts'
import { readLogin } from '../../service/opt-in.ts'
import { shortLine } from '../../service/run.ts'
import { fieldOf, type QueuedJob } from '../../service/slurm.ts'
import { proxyPartitionOf } from '../../settings.ts'
import { liveNodes, livePartitions, outputOf, upProxyNodes } from '../slurm-programs.ts'
import { probeName } from './probe.ts'
import { openTesters, type Tester } from './testers.ts'
import { removeWorkspace, runTrial, type Trial } from './trial.ts'
import {
  letsJobsLeave,
  readVerdict,
  verdictText,
  writeVerdict,
  type Verdict,
  type Workspace,
} from './verdict.ts'

interface Parts extends Pick<Trial, 'settings' | 'signal'> {
  log(line: string): void
}

export interface SelfTest {
  readonly mayLeave: (job: QueuedJob) => boolean
  /** Runs until the signal is aborted. */
  run(): Promise<void>
}

interface Readiness {
  readonly slurmVersion: string
  /** What the test must wait for. */
  readonly lacks?: string
}

const passMs = 500
/** The intervals of the queries to Slurm: while it is not ready, and otherwise. */
const [soonMs, routineMs] = [2_000, 30_000]
/** After a failure, no other user is tried for this time. */
const failureMs = 60_000

export function openSelfTest(parts: Parts): SelfTest {
  const { settings, signal, log } = parts
  const testers = openTesters(settings)
  const admitted = new Set<number>()
  let verdict = readVerdict()
  let site: Readiness | undefined
  const dueMs = { query: 0, trial: 0 }
  const publish = (state: Verdict['state'], detail: string, more: Partial<Verdict> = {}): void => {
    verdict = {
      state,
      slurmVersion: site!.slurmVersion,
      detail: shortLine(detail),
      notes: [],
      ...more,
    }
    if (writeVerdict(verdict)) log(verdictText(verdict))
  }
  const cleanUp = (workspace: Workspace): Promise<void> =>
    removeWorkspace({ settings, workspace }).catch((error: unknown) =>
      log(`cannot remove the self-test in ${workspace.directory}: ${messageOf(error)}`),
    )

  async function test({ user, options }: Tester): Promise<void> {
    const login = await readLogin(user)
    if (!login?.uid) return publish('failed', `${user} is not an ordinary user`)
    const name = `${probeName}-${entropy.randomBytes(6).toHex()}`
    const workspace = {
      uid: login.uid,
      directory: join(settings.testDirectory ?? login.home, name),
    }
    const waitsFor = (what: string): void => publish('running', what, { workspace })
    const admit = (id: number): void => void admitted.add(id)
    waitsFor(`the jobs of ${login.name}`)
    const [outcome] = await Promise.allSettled([
      runTrial({ ...parts, workspace, options, admit, waitsFor }),
    ])
    admitted.clear()
    await cleanUp(workspace)
    dueMs.trial = clock.monotonicMs() + failureMs
    if (outcome.status === 'fulfilled') publish('passed', '', { notes: outcome.value })
    else if (signal.aborted) publish('waiting', 'the overflow service')
    else publish('failed', `as ${login.name}, ${messageOf(outcome.reason)}`)
  }

  async function pass(): Promise<void> {
    verdict = readVerdict()
    if (clock.monotonicMs() >= dueMs.query || verdict.slurmVersion === '') {
      site = await readReadiness(parts, verdict)
      dueMs.query = clock.monotonicMs() + (site.lacks ? soonMs : routineMs)
    }
    const { slurmVersion, lacks } = site!
    if (verdict.workspace) await cleanUp(verdict.workspace)
    const earlier = verdict.slurmVersion === slurmVersion ? verdict.state : undefined
    if (earlier === 'passed') return
    if (lacks) return publish('waiting', lacks)
    if (earlier !== 'failed') testers.endPauses()
    else if (clock.monotonicMs() < dueMs.trial) return
    const tester = await testers.take()
    if (tester) await test(tester)
    else if (earlier !== 'failed') publish('waiting', `the first job in ${settings.partition}`)
  }

  return {
    mayLeave(job) {
      if (letsJobsLeave(verdict) || admitted.has(job.id)) return true
      if (verdict.state !== 'running') testers.offer(job)
      return false
    },
    async run() {
      for (let last = ''; !signal.aborted;) {
        const problem = await pass().then(() => '', messageOf)
        if (problem && problem !== last && !signal.aborted)
          log(`cannot start the self-test: ${problem}`)
        last = problem
        await clock.sleep(problem ? soonMs : passMs, signal).catch(() => {})
      }
    },
  }
}

/** Needs one RPC after the test has passed. */
async function readReadiness({ settings, signal }: Parts, verdict: Verdict): Promise<Readiness> {
  const slurm = { ...settings, signal }
  // The controller is upgraded before the commands whose output overflow reads.
  const versions = [
    fieldOf(await outputOf(slurm, 'scontrol', 'show', 'config'), 'SLURM_VERSION'),
    (await outputOf(slurm, 'squeue', '--version')).trim().split(' ').at(-1),
  ]
  const slurmVersion = [...new Set(versions)].join(' and ')
  if (verdict.state === 'passed' && verdict.slurmVersion === slurmVersion) return { slurmVersion }
  const partitions = await livePartitions(slurm)
  const [consent, proxies] = [settings.partition, proxyPartitionOf(settings)].map((name) =>
    partitions.find((one) => one.get('partitionname') === name)?.get('state'),
  )
  if (consent !== 'DOWN' || proxies !== 'UP')
    return { slurmVersion, lacks: "the partitions that 'gridnode overflow setup' prints" }
  const isUp = upProxyNodes(settings, await liveNodes(slurm)).length > 0
  return { slurmVersion, ...(!isUp && { lacks: 'a proxy node' }) }
}
