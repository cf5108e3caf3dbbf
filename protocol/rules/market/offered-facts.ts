// Defines the fields of an offer that describe a site's machines, and converts between them and the
// attribute names that the configuration and requirement expressions use.

import { limits } from '../../base/limits.ts'
import {
  integer,
  list,
  openRecord,
  optional,
  shaped,
  text,
  union,
  type Shaped,
} from '../../base/shape.ts'

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const value = text({ bytesMax: 256 })
const name = text({ bytesMax: 64, pattern: /^[a-z][a-z0-9_]*$/ })

/** Each is the attribute of the same name, and is absent if the site does not know it. */
const machineFields = {
  os: optional(value),
  os_version: optional(value),
  kernel: optional(value),
  arch: optional(value),
  cpu_model: optional(value),
  interconnect: optional(value),
  /** The model that the configuration names, or the only one that the scheduler has. */
  gpu_model: optional(value),
  sandbox: optional(value),
  /** [ISOLATE-2] `private` if each guest has a network namespace, and otherwise `shared`. */
  guest_network: optional(value),
  memory_kept_by: optional(value),
  processes_per_task_max: optional(count),
  open_files_max: optional(count),
  file_mib_max: optional(count),
  /** Why a task with a view of its home's paths cannot start containers; absent if it can. */
  no_nested_containers: optional(value),
  /** Why the site refuses the jobs of other sites; absent if it accepts them. */
  no_guests: optional(value),
}
const namedShape = openRecord(machineFields)

export const factFields = {
  machine: openRecord({
    ...machineFields,
    /** The scheduler's GPU models, if it has several. */
    gpu_models: optional(list(value, { max: 257 })),
    /** 1 if tasks can connect to other machines, and 0 if they cannot. */
    connectivity_out: optional(integer({ min: 0, max: 1 })),
  }),
  /** One version of each program or module. */
  software: list(openRecord({ name: text({ bytesMax: 64 }), version: value }), {
    max: limits.attributesPerOffer,
  }),
  /** The other attributes that the site's administrator has defined. gridnode interprets none. */
  attributes: list(
    union('kind', {
      text: openRecord({ name, value }),
      number: openRecord({ name, value: count }),
    }),
    { max: limits.attributesPerOffer },
  ),
}

export type OfferedFacts = {
  readonly [K in keyof typeof factFields]: Shaped<(typeof factFields)[K]>
}

const softwarePrefix = 'software_'

/** Sorts attributes into fields. A configured value of another type than its field stays an attribute. */
export function offeredFacts(named: ReadonlyMap<string, string | number>): OfferedFacts {
  const machine: Record<string, unknown> = {}
  const software: OfferedFacts['software'][number][] = []
  const attributes: OfferedFacts['attributes'][number][] = []
  for (const [name, value] of named) {
    if (Object.hasOwn(machineFields, name) && shaped(namedShape, { [name]: value }).ok) {
      machine[name] = value
    } else if (typeof value === 'number') attributes.push({ kind: 'number', name, value })
    else if (name === 'gpu_models') machine[name] = value.split(',')
    else if (name === 'connectivity_out' && (value === 'true' || value === 'false')) {
      machine[name] = Number(value === 'true')
    } else if (name.startsWith(softwarePrefix)) {
      software.push({ name: name.slice(softwarePrefix.length), version: value })
    } else attributes.push({ kind: 'text', name, value })
  }
  return { machine, software, attributes }
}

/** Reverses `offeredFacts`, and adds `gridnode_version`. */
export function namedAttributes(
  offer: OfferedFacts & { readonly version: string },
): Record<string, string | number> {
  const { gpu_models, connectivity_out, ...plain } = offer.machine
  const named: Record<string, string | number> = { gridnode_version: offer.version, ...plain }
  if (gpu_models) named['gpu_models'] = gpu_models.join(',')
  if (connectivity_out !== undefined) named['connectivity_out'] = String(connectivity_out === 1)
  for (const { name, version } of offer.software) named[softwarePrefix + name] = version
  for (const { name, value } of offer.attributes) named[name] = value
  return named
}
