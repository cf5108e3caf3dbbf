// Inspects the machine of a new site: its addresses, its scheduler and its software.

import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { formatBytes } from '../../protocol/base/units.ts'
import type { SchedulerKind } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { addressesMax } from '../../protocol/rules/ledger/membership.ts'
import type { Config } from '../config/config.ts'
import type { Machine } from '../config/fields.ts'
import { shortKeysOf } from '../config/scheduler-environment.ts'
import { advertisedAddresses } from '../net/addresses.ts'
import { messageOf } from '../system/failure.ts'
import type { FoundScheduler, UnidentifiedCommand } from './detect-scheduler.ts'

/**
 * Returns the addresses at which other sites can reach this one. Addresses with port 0 are omitted.
 */
export function ownAddresses(config: Config): readonly string[] {
  const { announce, listen } = config.network
  if (announce.length > 0) return announce
  return advertisedAddresses(listen.flatMap(expanded)).slice(0, addressesMax)
}

function expanded(address: string): string[] {
  const [, kind = '', host = '', , port = ''] = address.split('/')
  if (port === '0') return []
  const family = kind === 'ip4' && host === '0.0.0.0' ? 'IPv4' : host === '::' ? 'IPv6' : undefined
  if (family === undefined) return [address]
  const all = Object.values(networkInterfaces()).flatMap((interfaces) => interfaces ?? [])
  return all
    .filter((one) => one.family === family && !/^fe80:/i.test(one.address))
    .map((one) => `/${kind}/${one.address}/tcp/${port}`)
}

export function hasAdvice(kind: SchedulerKind): boolean {
  return kind === 'embedded' || kind === 'slurm'
}

/**
 * Returns notes on whether Slurm responds and whether the executor exceeds the machine. A scheduler
 * can be configured even if it does not respond.
 */
export async function advice(config: Config, machine: Machine): Promise<string[]> {
  const { scheduler } = config
  if (scheduler.kind !== 'embedded' && scheduler.kind !== 'slurm') return []
  const result = await probeSlurm(config)
  if (scheduler.kind === 'slurm') {
    if (result.ok) return [`Slurm is responding: ${result.words}.`]
    return [`Slurm is not responding yet (${result.words}); see [scheduler] in the configuration.`]
  }
  const notes: string[] = []
  if (scheduler.cores > machine.cores) {
    notes.push(
      `The executor is configured with ${scheduler.cores} cores, but this machine has ` +
        `${machine.cores}.`,
    )
  }
  if (scheduler.memoryBytes > machine.memoryBytes) {
    const [given, installed] = [scheduler.memoryBytes, machine.memoryBytes].map(formatBytes)
    notes.push(
      `The executor is configured with ${given} of memory, but this machine has ${installed}.`,
    )
  }
  if (result.ok) notes.push('Slurm is available on this machine; set kind = "slurm" to use it.')
  return notes
}

async function probeSlurm(config: Config): Promise<{ ok: boolean; words: string }> {
  const { scheduler } = config
  const { run } = await import('../scheduler/processes/exec.ts')
  const [bin, environment] =
    scheduler.kind === 'slurm'
      ? [scheduler.binDirectory, scheduler.environment]
      : [undefined, undefined]
  const program = bin === undefined ? 'sinfo' : join(bin, 'sinfo')
  const inherited = process.env as Record<string, string>
  try {
    const result = await run([program, '-h', '-o', '%P %D nodes'], {
      timeoutMs: 5_000,
      env: { ...inherited, ...environment },
      outputBytesMax: 64 * 1024,
    })
    const [first = ''] = (result.code === 0 ? result.stdout : result.stderr).trim().split('\n')
    return { ok: result.code === 0 && first !== '', words: first || `exit code ${result.code}` }
  } catch (error) {
    return { ok: false, words: messageOf(error) }
  }
}

/**
 * [SETUP-8] Records whether bubblewrap or Apptainer works, and returns a note. The nodes of a
 * cluster usually have the programs and the policy of this machine.
 */
export async function detectViewProgram(
  directory: string,
  { scheduler }: Config,
): Promise<string[]> {
  if (!('bubblewrap' in ('driver' in scheduler ? scheduler.driver : scheduler))) return []
  const { currentValues, setDefaults } = await import('../config/files/edit.ts')
  const known = currentValues(directory)
  if (known.has('scheduler.bubblewrap') || known.has('scheduler.apptainer')) return []
  const found = await (await import('../data/unpack-sandbox.ts')).sandboxForTar()
  if (found === undefined)
    return [
      'Neither bubblewrap nor Apptainer works here, so batch scripts of other sites are refused.',
    ]
  const [key, value] = found === 'bubblewrap' ? ['bubblewrap', 'true'] : ['apptainer', `"${found}"`]
  setDefaults(directory, { [`scheduler.${key}`]: value })
  return [
    `scheduler.${key} defaults to ${value}, which works on this machine; the compute nodes need it too.`,
  ]
}

export interface Survey {
  readonly scheduler: SchedulerKind
  /** Configuration keys with their TOML values. */
  readonly set: Readonly<Record<string, string>>
  /** Messages for the administrator about what was detected and selected. */
  readonly notes: readonly string[]
}

/**
 * Detects software directories and a scheduler, of the `requested` kind if one is given. Kubernetes is
 * considered only if no batch scheduler responds.
 *
 * @param given the administrator's own keys, which may locate a Kubernetes cluster
 */
export async function survey(
  requested: SchedulerKind | undefined,
  given: Survey['set'] = {},
): Promise<Survey> {
  if (requested === 'none' || requested === 'federation')
    return { scheduler: requested, set: {}, notes: [] }
  if (requested === 'kubernetes') return surveyCluster(given, true)
  const { detectSchedulers, detectSoftwareRoots } = await import('./detect-scheduler.ts')
  const only = requested === undefined || requested === 'embedded' ? undefined : requested
  const draftsRoutes =
    requested !== 'embedded' &&
    !Object.keys(given).some((key) =>
      /^scheduler\.(routes|partition|arguments|conf|bin|environment(\..+)?)$/.test(key),
    )
  const { found: all, mute: unidentified } = await detectSchedulers(process.env, only, {
    draftsRoutes,
    ...(requested === 'embedded' && { searchesDns: false }),
  })
  const selected =
    requested === 'embedded'
      ? undefined
      : all.find(({ capacity }) => capacity !== undefined || requested !== undefined)
  const cluster = (requested ?? selected) ? undefined : await surveyCluster(given, false)
  if (cluster?.scheduler === 'kubernetes') return cluster
  const scheduler = requested ?? selected?.kind ?? 'embedded'
  const set: Record<string, string> = {}
  for (const [key, value] of Object.entries(selected?.keys ?? {})) set[`scheduler.${key}`] = value
  for (const [key, names] of shortKeysOf(scheduler)) {
    if (names.some((name) => `scheduler.environment.${name}` in given))
      delete set[`scheduler.${key}`]
  }
  const notes = all.map((one) => describeScheduler(one, one === selected))
  notes.push(...(cluster?.notes ?? []))
  if ('scheduler.routes' in set) {
    notes.push(
      'Routes were drafted from the partitions that are open to all users; remove those that jobs may not use (scheduler.routes).',
    )
  }
  if (requested !== 'embedded')
    notes.push(...unidentified.map((one) => describeUnidentified(one, only)))
  if (only !== undefined && all.length === 0 && unidentified.length === 0) {
    notes.push(`No ${only} commands were found on the PATH; see [scheduler] in the configuration.`)
  } else if (scheduler === 'embedded' && requested === undefined) {
    notes.push(
      'No batch scheduler responded, so jobs will run on this machine (kind = "embedded").',
    )
  }
  if (selected)
    notes.push(
      "Once the daemon runs, 'gridnode admin probe' tests the compute nodes with small jobs.",
    )
  const roots = scheduler === 'embedded' ? await detectSoftwareRoots(process.env) : []
  if (roots.length > 0) {
    set['scheduler.sandbox_paths'] = JSON.stringify(roots)
    notes.push(`Tasks can read the software in ${roots.join(', ')} (scheduler.sandbox_paths).`)
  }
  return { scheduler, set, notes }
}

async function surveyCluster(given: Survey['set'], isRequested: boolean): Promise<Survey> {
  const { detectCluster } = await import('./detect-cluster.ts')
  const { isSelected, ...found } = await detectCluster({
    environment: process.env,
    given,
    isRequested,
  })
  return { scheduler: isSelected ? 'kubernetes' : 'embedded', ...found }
}

/**
 * Describes a command that does not respond, usually because the scheduler's own configuration is
 * missing or in another location.
 */
function describeUnidentified(
  { program, words }: UnidentifiedCommand,
  only: SchedulerKind | undefined,
): string {
  const output = words === '' ? '(no output)' : `(${words})`
  const next =
    only === undefined
      ? 'to use its scheduler, fix that and set [scheduler] in the configuration'
      : 'fix that, or set the location of its own configuration in [scheduler]'
  return `${program} is installed but not responding ${output}: ${next}.`
}

/** Describes a scheduler in one line: its size, and whether it was selected or how to select it. */
function describeScheduler(found: FoundScheduler, isSelected: boolean): string {
  const { kind, title, version, capacity, why } = found
  const verdict = isSelected ? 'it was selected' : `select it with --scheduler ${kind}`
  if (!capacity) return `${title} ${version} is not responding (${why}); ${verdict}.`
  const { queues, nodesTotal = 1, coresTotal, memoryBytesTotal, gpusTotal = 0 } = capacity
  const names = queues
    .slice(0, 5)
    .map((queue) => queue.name)
    .join(', ')
  const more = queues.length > 5 ? ', …' : ''
  const parts = [
    `${queues.length === 1 ? 'queue' : `${queues.length} queues`} ${names}${more}`,
    `${nodesTotal} nodes`,
    `${coresTotal} cores`,
    formatBytes(memoryBytesTotal),
    ...(gpusTotal > 0 ? [`${gpusTotal} GPUs`] : []),
  ]
  return `${title} ${version} is responding: ${parts.join('; ')}; ${verdict}.`
}
