// Looks at the machine of a new site: its addresses, its scheduler and its software.

import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { formatBytes } from '../../protocol/base/units.ts'
import { addressesMax } from '../../protocol/rules/ledger/membership.ts'
import { softwareAttribute } from '../../protocol/scripts/script-modules.ts'
import type { Config } from '../config/config.ts'
import type { Machine } from '../config/fields.ts'
import type { SchedulerKind } from '../config/scheduler.ts'
import { toldAddresses } from '../net/addresses.ts'
import { messageOf } from '../system/failure.ts'
import type { FoundScheduler, MuteCommand } from './detect-scheduler.ts'

/**
 * Addresses at which others can reach this site, by the config and the machine; none with port 0.
 */
export function ownAddresses(config: Config): readonly string[] {
  const { announce, listen } = config.network
  if (announce.length > 0) return announce
  return toldAddresses(listen.flatMap(expanded)).slice(0, addressesMax)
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

/** Whether the scheduler answers now. It can be configured even if it does not. */
export async function advice(config: Config, machine: Machine): Promise<string[]> {
  const { scheduler } = config
  if (scheduler.kind !== 'embedded' && scheduler.kind !== 'slurm') return []
  const answer = await slurmAnswer(config)
  if (scheduler.kind === 'slurm') {
    if (answer.ok) return [`Slurm answers: ${answer.words}.`]
    return [`Slurm does not answer yet (${answer.words}); see [scheduler] in the config.`]
  }
  const notes: string[] = []
  if (scheduler.cores > machine.cores) {
    notes.push(`The executor has ${scheduler.cores} cores, this machine ${machine.cores}.`)
  }
  if (scheduler.memoryBytes > machine.memoryBytes) {
    const [given, there] = [scheduler.memoryBytes, machine.memoryBytes].map(formatBytes)
    notes.push(`The executor has ${given} of memory, this machine ${there}.`)
  }
  if (answer.ok) notes.push('Slurm answers on this machine: kind = "slurm" would use it.')
  return notes
}

async function slurmAnswer(config: Config): Promise<{ ok: boolean; words: string }> {
  const { scheduler } = config
  const { run } = await import('../scheduler/processes/exec.ts')
  const [bin, conf] =
    scheduler.kind === 'slurm'
      ? [scheduler.binDirectory, scheduler.confPath]
      : [undefined, undefined]
  const program = bin === undefined ? 'sinfo' : join(bin, 'sinfo')
  const inherited = process.env as Record<string, string>
  try {
    const answer = await run([program, '-h', '-o', '%P %D nodes'], {
      timeoutMs: 5_000,
      env: conf === undefined ? inherited : { ...inherited, SLURM_CONF: conf },
      outputBytesMax: 64 * 1024,
    })
    const [first = ''] = (answer.code === 0 ? answer.stdout : answer.stderr).trim().split('\n')
    return { ok: answer.code === 0 && first !== '', words: first || `exit code ${answer.code}` }
  } catch (error) {
    return { ok: false, words: messageOf(error) }
  }
}

export interface Survey {
  readonly scheduler: SchedulerKind
  /** Keys of the config and their values as TOML. */
  readonly set: Readonly<Record<string, string>>
  /** Sentences for the administrator: what was found, what was taken. */
  readonly notes: readonly string[]
}

const softwareMax = 40

/** Finds a scheduler, of the `wanted` kind if there is one, and software modules. */
export async function survey(wanted: SchedulerKind | undefined): Promise<Survey> {
  const { detectModules, detectSchedulers, detectSoftwareRoots } =
    await import('./detect-scheduler.ts')
  const only = wanted === undefined || wanted === 'embedded' ? undefined : wanted
  const [{ found: all, mute }, modules] = await Promise.all([
    detectSchedulers(process.env, only),
    detectModules(process.env),
  ])
  const taken =
    wanted === 'embedded'
      ? undefined
      : all.find(({ capacity }) => capacity !== undefined || wanted !== undefined)
  const scheduler = wanted ?? taken?.kind ?? 'embedded'
  const set: Record<string, string> = {}
  for (const [key, value] of Object.entries(taken?.keys ?? {})) set[`scheduler.${key}`] = value
  let published = 0
  for (const [name, version] of modules) {
    const key = softwareAttribute(name)
    if (published >= softwareMax || key.length > 64 || `attributes.${key}` in set) continue
    set[`attributes.${key}`] = JSON.stringify(version)
    published++
  }
  const notes = all.map((one) => textOn(one, one === taken))
  if (wanted !== 'embedded') notes.push(...mute.map((one) => textOnMute(one, only)))
  if (only !== undefined && all.length === 0 && mute.length === 0) {
    notes.push(`Nothing of ${only} is in the PATH; see [scheduler] in the config.`)
  } else if (scheduler === 'embedded' && wanted === undefined) {
    notes.push('No batch scheduler answers here: jobs run on this machine (kind = "embedded").')
  }
  if (published > 0) {
    notes.push(`${published} software modules are published in [attributes].`)
  }
  const roots =
    scheduler === 'embedded' && modules.size > 0 ? await detectSoftwareRoots(process.env) : []
  if (roots.length > 0) {
    set['scheduler.sandbox_show'] = JSON.stringify(roots)
    notes.push(`Tasks can read the software in ${roots.join(', ')} (scheduler.sandbox_show).`)
  }
  return { scheduler, set, notes }
}

/** Mostly the scheduler's own configuration is elsewhere, or not there yet. */
function textOnMute({ program, words }: MuteCommand, only: SchedulerKind | undefined): string {
  const said = words === '' ? 'without a word' : `(${words})`
  const next =
    only === undefined
      ? 'to use its scheduler, make it answer and set [scheduler] in the config'
      : 'make it answer, or say in [scheduler] of the config where its own configuration is'
  return `${program} is here and does not answer ${said}: ${next}.`
}

/** One line: the scheduler, its size, and whether it was taken or how to take it. */
function textOn(found: FoundScheduler, isTaken: boolean): string {
  const { kind, title, version, capacity, why } = found
  const verdict = isTaken ? 'it was taken' : `--scheduler ${kind} would take it`
  if (!capacity) return `${title} ${version} does not answer (${why}); ${verdict}.`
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
    ...(gpusTotal > 0 ? [`${gpusTotal} graphics processors`] : []),
  ]
  return `${title} ${version} answers: ${parts.join('; ')}; ${verdict}.`
}
