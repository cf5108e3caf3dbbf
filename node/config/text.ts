// Generates the config file that init writes. It contains only the keys that init sets, so that an
// upgrade can change a default that the administrator did not choose.

import { standardPath } from '../../protocol/api/config-aliases.ts'
import type { SchedulerKind } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { Problem } from '../system/failure.ts'
import { configFileName } from './config.ts'
import type { Machine } from './fields.ts'
import { machineTimeZone } from './time-zone.ts'

export interface InitialConfig {
  readonly site: string
  readonly listen: readonly string[]
  readonly scheduler: SchedulerKind
  /** For the embedded executor. The defaults are all cores and three quarters of the memory. */
  readonly cores?: number
  readonly memoryBytes?: number
  /** Additional keys with TOML values, such as `{ 'market.window': '"200ms"' }`. */
  readonly set?: Readonly<Record<string, string>>
}

export function configText(initial: InitialConfig, machine: Machine): string {
  const cores = initial.cores ?? machine.cores
  const memory = `${Math.floor((initial.memoryBytes ?? machine.memoryBytes) / 2 ** 20)}MiB`
  const chosen = new Map([
    ['site.name', JSON.stringify(initial.site)],
    ['network.listen', `[${initial.listen.map((one) => JSON.stringify(one)).join(', ')}]`],
    ['scheduler.kind', JSON.stringify(initial.scheduler)],
    ['accounts.shared', 'false'],
    ['data.allow', '["public"]'],
    ['credit.default_limit', '"10000 cr"'],
    ['site.time_zone', JSON.stringify(machineTimeZone())],
    ['site.fair_share', 'true'],
    ['limits.default_budget', '"5000 cr"'],
  ])
  if (initial.scheduler === 'embedded') {
    chosen
      .set('scheduler.cores', String(cores))
      .set('scheduler.memory', JSON.stringify(memory))
      .set('scheduler.walltime_max', '"7d"')
      .set('scheduler.sandbox_view', '"system"')
  }
  const sections = new Map<string, Map<string, string>>()
  for (const [key, value] of [...chosen, ...Object.entries(initial.set ?? {})]) {
    const path = standardPath(pathOf(key, value)).map(quoted)
    const title = path.slice(0, -1).join('.')
    sections.set(title, (sections.get(title) ?? new Map<string, string>()).set(path.at(-1)!, value))
  }
  const parts = [...sections].map(([title, keys]) => {
    const lines = [...keys].map(([name, value]) => `${name} = ${value}\n`)
    return `[${title}]\n${lines.join('')}`
  })
  return [head, ...parts].join('\n')
}

const head = `# ${configFileName}: the configuration of this site.
# 'gridnode help config' describes the keys and their defaults.
# 'gridnode admin reload' checks and applies changes.
`

/** The forms of a dotted key. The names of sites, users and projects may contain dots. */
const inSubsection = /^(network|credit|billing|queues)\.([a-z_]+)\.([\w.*-]+)$/
const inNamedSection = /^(dataset|price|queue|user|person|project)\.([\w.-]+)\.(\w+)$/
const inSection = /^([a-z_]+)\.([\w.-]+)$/

function pathOf(key: string, value: string): string[] {
  const nested = value.startsWith('{') ? null : (inSubsection.exec(key) ?? inNamedSection.exec(key))
  const match = nested ?? inSection.exec(key)
  if (match && !/[\r\n]/.test(value)) return match.slice(1)
  const shape = 'section.key and a TOML value on one line'
  throw new Problem('config', `cannot set ${JSON.stringify(key)}: expected ${shape}`)
}

function quoted(name: string): string {
  return /^[\w-]+$/.test(name) ? name : JSON.stringify(name)
}
