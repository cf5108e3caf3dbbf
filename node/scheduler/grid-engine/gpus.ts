// Counts the GPUs of a Grid Engine cluster from `qstat -f -r -F COMPLEX -xml`. Pure.
//
// qstat reports only the remaining amount of a consumable, so the requests of running jobs are
// added to obtain the total.

import { blocks, field } from './output.ts'

interface GpuComplex {
  readonly name: string
  /** Whether a request is counted per job instead of per slot. */
  readonly isPerJob: boolean
}

/** @param only comma-separated queues; all queues if undefined */
export function parseGpus(
  text: string,
  complex: GpuComplex,
  only?: string,
): { readonly gpusTotal: number; readonly gpusFree: number } {
  const selected = only?.split(',')
  /** Keyed by the owner of the consumable: the cluster, a host or a queue instance. */
  const free = new Map<string, number>()
  const used = new Map<string, number>()
  for (const queue of blocks(text, 'Queue-List')) {
    const [head = ''] = queue.split('<job_list')
    const instance = field(head, 'name') ?? ''
    const [name = '', host = ''] = instance.split('@')
    const left = elementNamed(head, 'resource', complex.name)
    if (!left) continue
    // The first letter of the type is the level that limits the value: global, host or queue.
    const level = /type="([ghq])/.exec(left.attributes)?.[1]
    const owner = level === 'g' ? '' : level === 'q' ? instance : host
    const requested = blocks(queue, 'job_list').map(
      (job) =>
        (elementNamed(job, 'hard_request', complex.name)?.value ?? 0) *
        (complex.isPerJob ? 1 : Number(field(job, 'slots')) || 1),
    )
    used.set(
      owner,
      requested.reduce((sum, one) => sum + one, used.get(owner) ?? 0),
    )
    const isUsable = !/[cdDEosSu]/.test(field(head, 'state') ?? '')
    if (isUsable && selected?.includes(name) !== false) free.set(owner, left.value)
  }
  const sum = (of: (owner: string, left: number) => number): number =>
    Math.round([...free].reduce((total, [owner, left]) => total + of(owner, left), 0))
  return {
    gpusTotal: sum((owner, left) => left + (used.get(owner) ?? 0)),
    gpusFree: sum((_, left) => left),
  }
}

function elementNamed(
  block: string,
  element: string,
  name: string,
): { readonly attributes: string; readonly value: number } | undefined {
  const start = block.indexOf(`<${element} name="${name}"`)
  const found = start < 0 ? null : /^([^>]*)>(-?\d{1,9}(?:\.\d+)?)</.exec(block.slice(start))
  return found ? { attributes: found[1]!, value: Math.max(0, Number(found[2])) } : undefined
}
