// Converts the vnodes of OpenPBS and PBS Pro to hosts with their free resources. Pure.

import { parseBytes, resourceAt, textAt, type PbsJob, type PbsNode } from './output.ts'

/** PBS powers up a `sleep` vnode for a job. */
const openState = /^(free|job-busy|sleep)$/
/** These vnodes work, but start no job at present, whatever is unassigned. */
const takenState = /^(job-exclusive|resv-exclusive|busy|provisioning|wait-provisioning)$/

/**
 * Converts the vnodes of `pbsnodes -av -F json`. A chunk can span the vnodes of a host, so those
 * that serve the same queue form one node. A node without cores runs no job.
 */
export function pbsNodes(vnodes: readonly PbsJob[]): PbsNode[] {
  const hosts = Map.groupBy(vnodes.map(vnodeOf), ({ name, queue }) => `${name} ${queue}`)
  return [...hosts.values()].map(hostOf).filter(({ cores }) => cores > 0)
}

function hostOf(parts: readonly PbsNode[]): PbsNode {
  const usable = parts.filter((part) => part.usable)
  const counted = usable.length > 0 ? usable : parts
  const sum = (of: (part: PbsNode) => number): number =>
    counted.reduce((total, part) => total + of(part), 0)
  return {
    ...counted[0]!,
    cores: sum((part) => part.cores),
    coresBusy: sum((part) => part.coresBusy),
    memoryBytes: sum((part) => part.memoryBytes),
    memoryBytesBusy: sum((part) => part.memoryBytesBusy),
    gpus: sum((part) => part.gpus),
    gpusBusy: sum((part) => part.gpusBusy),
    jobs: parts.flatMap((part) => part.jobs),
  }
}

function vnodeOf({ id, attributes }: PbsJob): PbsNode {
  const states = (textAt(attributes, 'state') ?? '').split(',')
  const of = (list: string, name: string): string => resourceAt(attributes, list, name) ?? '0'
  const isTaken = states.some((state) => takenState.test(state))
  const busy = isTaken ? 'resources_available' : 'resources_assigned'
  return {
    name: resourceAt(attributes, 'resources_available', 'host') ?? id,
    usable: states.every((state) => openState.test(state) || takenState.test(state)),
    cores: Number(of('resources_available', 'ncpus')) || 0,
    coresBusy: Number(of(busy, 'ncpus')) || 0,
    memoryBytes: parseBytes(of('resources_available', 'mem')) ?? 0,
    memoryBytesBusy: parseBytes(of(busy, 'mem')) ?? 0,
    gpus: Number(of('resources_available', 'ngpus')) || 0,
    gpusBusy: Number(of(busy, 'ngpus')) || 0,
    queue: textAt(attributes, 'queue'),
    jobs: (textAt(attributes, 'jobs') ?? '').split(',').filter((job) => job !== ''),
  }
}
