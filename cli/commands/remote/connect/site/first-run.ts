// Completes the setup of a personal site while its daemon runs: tests the compute nodes, lets the
// owner decide what software may leave, and prints the next command.
//
// Invariant: a step is repeated at each connection until it has its file in `setup/`.

import { existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import type { ProbeResponse } from '../../../../../protocol/api/health.ts'
import { plural } from '../../../../../protocol/base/units.ts'
import { hasOwnNodes } from '../../../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Context } from '../../../../base/command.ts'
import { messageOf } from '../../../../base/failure.ts'
import type { Flavor } from '../../../../compat/batch/version-help.ts'
import { sharePolicy } from '../../../../submit/share/share-settings.ts'
import { program, writeWrappers } from '../../../compat.ts'
import { systemCaveat } from '../../../daemon/publish-system.ts'
import type { Laptop } from './laptop.ts'

interface FirstRun {
  readonly context: Context
  readonly site: string
  readonly ownSites: readonly string[]
  readonly owner: Laptop
  /** Aborted when the daemon stops. */
  readonly signal: AbortSignal
  /** False once the probe has caused too many restarts, as nodes that contradict each other would. */
  readonly mayAdjust: boolean
  reload(): void
  restart(): void
}

type Step = 'probed' | 'system-allowed' | 'system-refused'

const pollMs = 1_000
const busyMs = 20_000
/** Once a test job has passed, those for scarce nodes get this long. */
const stragglersMs = 120_000
const body = { timeout_seconds: 7 * 86_400 }
const batchCommands: Readonly<Record<string, readonly [Flavor, string]>> = {
  pbs: ['posix', 'qsub'],
  torque: ['torque', 'qsub'],
  'grid-engine': ['grid_engine', 'qsub'],
  lsf: ['lsf', 'bsub <'],
}

const loadAdjustments = () => import('../../../../../node/site/personal/adjust-config.ts')
const pathOf = ({ context }: FirstRun, step: Step): string => join(context.directory, 'setup', step)
const isDone = (run: FirstRun, step: Step): boolean => existsSync(pathOf(run, step))
const pause = async ({ context, signal }: FirstRun, ms = pollMs): Promise<void> => {
  await context.terminal.sleep(ms, signal)
  signal.throwIfAborted()
}

function markDone(run: FirstRun, step: Step): void {
  mkdirSync(join(pathOf(run, step), '..'), { recursive: true })
  writeFileSync(pathOf(run, step), '')
}

export async function completeSetup(run: FirstRun): Promise<void> {
  const { context, owner, signal } = run
  const attempt = (what: string, step: () => Promise<unknown>) =>
    step().catch((error: unknown) => {
      if (!signal.aborted)
        owner.warn(`cannot ${what}: ${messageOf(error)}. The next connection tries again.`)
    })
  await attempt('complete the setup', async () => {
    const { scheduler } = await context.client().call('GET /v1/info')
    const [flavor, submit] = batchCommands[scheduler] ?? ['slurm', 'sbatch']
    const bin = join(context.directory, 'bin')
    await attempt(`write the commands in ${bin}`, async () => {
      await writeWrappers(context, bin, [...new Set([flavor, 'slurm' as const])])
      rmSync(join(bin, 'gridnode'), { force: true })
      symlinkSync(program, join(bin, 'gridnode'))
    })
    if (hasOwnNodes(scheduler)) {
      await attempt('read the modules', async () => {
        const { decideExport } = await loadAdjustments()
        if ((await decideExport({ ...run, directory: context.directory })) && !signal.aborted)
          run.reload()
      })
      signal.throwIfAborted()
      let decision: Promise<unknown> | undefined
      const published: Promise<unknown> = attempt('publish the system', () =>
        offerSystem(run, () => {
          decision = published
        }),
      )
      const probed = attempt('test the compute nodes', () => probeNodes(run))
      await Promise.race([Promise.all([probed, published]), pause(run, 1.5 * busyMs)])
      await decision
    }
    signal.throwIfAborted()
    const shown = bin.replace(`${context.terminal.env['HOME']}/`, '~/')
    owner.report(`next: log in to ${hostname()}, and submit with: ${shown}/${submit} job.sh`)
  })
}

/** [SETUP-4] */
async function probeNodes(run: FirstRun): Promise<void> {
  if (isDone(run, 'probed')) return
  const { context, site, owner, mayAdjust } = run
  const { applyFindings, askForRemedy } = await loadAdjustments()
  const [client, parts] = [context.client(), { ...run, directory: context.directory }]
  owner.report('testing the compute nodes with small jobs')
  let probe: ProbeResponse = await client.call('POST /v1/probe', { body })
  const finished = () => probe.jobs.filter(({ node }) => node !== undefined).length
  for (let [waitedMs, sinceFirstMs] = [0, 0]; probe.state === 'running'; waitedMs += pollMs) {
    if (waitedMs === busyMs && finished() === 0)
      owner.report(
        'the test jobs are queued; the site already works, and applies their findings later',
      )
    if (finished() > 0 && (sinceFirstMs += pollMs) === stragglersMs)
      await client.call('POST /v1/probe/cancel', { body: {} })
    await pause(run)
    probe = await client.call('GET /v1/probe')
  }
  if (mayAdjust && applyFindings(parts, probe.jobs)) return run.restart()
  const checks = probe.jobs.flatMap((job) => job.checks)
  const problems = checks.filter(({ result }) => result === 'problem')
  const isUnusable = probe.jobs.every(({ state }) => state === 'failed')
  if (isUnusable && problems[0] && (await askForRemedy(parts, problems[0]))) return run.restart()
  const warnings = problems.map(
    ({ text, todo }) => `${text}; ${todo}. To set a key, pass --set ${site}:KEY=VALUE`,
  )
  for (const { check, result, text } of checks) {
    if (check === 'bubblewrap' && result === 'note')
      warnings.push(
        `batch scripts from your other clusters cannot run here without bubblewrap or Apptainer: ${text}`,
      )
  }
  for (const warning of new Set(warnings)) owner.warn(warning)
  const passed = probe.jobs.filter(({ state }) => state === 'passed').length
  owner.report(`${passed} of ${probe.jobs.length} test jobs passed`)
  if (passed > 0) markDone(run, 'probed')
}

/** [SETUP-5] `onNeeded` is called once it is known that jobs depend on this step. */
async function offerSystem(run: FirstRun, onNeeded: () => void): Promise<void> {
  const { context, owner, signal } = run
  const { needsRenewal, publishOwnSystem } =
    await import('../../../../../node/host/probe/personal-system.ts')
  const { layer } = await context.client().call('GET /v1/system')
  if (layer && (await needsRenewal(layer, signal))) markDone(run, 'system-allowed')
  else if ((layer && !layer.suspended) || isDone(run, 'system-refused')) return
  if (!isDone(run, 'system-allowed')) {
    const difference = await otherDistribution(run)
    if (difference === undefined) return
    onNeeded()
    const need = `${difference}, so modules and programs from here need a copy of this cluster's /usr there.`
    const text = `${need}\n${systemCaveat}\nPack it on this login node, and let jobs take it along?`
    const answer = await owner.ask('system', text, ['yes', 'no'])
    if (answer !== undefined) markDone(run, answer === 'yes' ? 'system-allowed' : 'system-refused')
    const command = `'${join(context.directory, 'bin/gridnode')} admin publish-system'`
    if (answer !== 'yes') return owner.warn(`${need} To allow it, run ${command} at ${run.site}.`)
  }
  signal.throwIfAborted()
  onNeeded()
  const { noExport, software, keepsModules } = await sharePolicy(context, {})
  if (keepsModules) {
    const set = `--set '${run.site}:data.licensed_modules=["NAME"]'`
    return owner.warn(`the system stays here until you name the licensed software with ${set}`)
  }
  owner.report('packing the system; for some minutes, jobs that need it stay here')
  if (!software) throw new Error('the licensed modules are unknown')
  const { licensed, licensedPaths } = software
  await publishOwnSystem(context.directory, { noExport, licensed, licensedPaths }, signal)
  // The owner is asked again after a withdrawal.
  rmSync(pathOf(run, 'system-allowed'))
  owner.report('the system is packed, and jobs take it along')
  const unchosen = (await context.client().call('GET /v1/system')).layer?.unchosen.files
  if (unchosen)
    owner.report(
      `it lacks ${plural(unchosen, 'file')} from outside the distribution; see 'gridnode admin publish-system --show' there`,
    )
}

/** Waits until a site offers another distribution than this one, or all have made their offers. */
async function otherDistribution(run: FirstRun): Promise<string | undefined> {
  for (let waitMs = pollMs; ; waitMs = Math.min(waitMs + pollMs / 10, busyMs)) {
    const offers = await run.context.client().call('GET /v1/offers', { query: {} })
    const known = new Map<string, unknown>(
      offers.map((one) => [one.site, one.attributes['distribution']]),
    )
    const own = known.get(run.site)
    const other = run.ownSites.find((site) => own && (known.get(site) ?? own) !== own)
    if (other) return `${other} runs ${String(known.get(other))} instead of ${String(own)}`
    if (run.ownSites.every((site) => known.get(site))) return undefined
    await pause(run, waitMs)
  }
}
