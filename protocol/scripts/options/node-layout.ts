// Computes how a task is distributed over nodes, from the quantities that the dialects specify:
// tasks, slots, nodes, cores per task, and memory per node or core. The result is cores, memory and
// GPUs for a single node, or chunks for several.

import { coresMax, memoryMibMax, type ChunkOption, type JobOptions } from './job-options.ts'
import { expected, type ParsedOption, type Reading } from './parser-state.ts'
import { countIn } from './quantities.ts'

const chunksMax = 16
export const nodesMax = 65_536
export const gpusPerNodeMax = 1_024

/** Parses a number of nodes, processes or cores. Returns undefined if it is absent or invalid. */
export function countOf(reading: Reading, option: ParsedOption | undefined): number | undefined {
  if (!option) return undefined
  const count = countIn(option.value, nodesMax)
  if (count === undefined) expected(reading, option, `a number from 1 to ${nodesMax}`)
  return count
}

/** Distributes `tasks` over `nodes` as evenly as possible, with the larger shares first. */
export function distribute(tasks: number, nodes: number): { nodes: number; tasks: number }[] {
  const share = Math.floor(tasks / nodes)
  const more = tasks - share * nodes
  const groups = []
  if (more > 0) groups.push({ nodes: more, tasks: share + 1 })
  if (nodes > more) groups.push({ nodes: nodes - more, tasks: share })
  return groups
}

/** Fills nodes with `perNode` tasks each; the last may have fewer. */
export function fillNodes(tasks: number, perNode: number): { nodes: number; tasks: number }[] {
  const full = { nodes: Math.floor(tasks / perNode), tasks: perNode }
  const last = { nodes: 1, tasks: tasks % perNode }
  return [full, last].filter((group) => group.nodes > 0 && group.tasks > 0)
}

/** Distributes both tasks and GPUs over the same nodes, and groups nodes with equal shares. */
export function distributeWithGpus(
  nodes: number,
  { tasks, gpus }: { readonly tasks: number; readonly gpus: number },
): { nodes: number; tasks: number; gpus: number }[] {
  const [left, right] = [distribute(tasks, nodes), distribute(gpus, nodes)]
  const groups = []
  let [i, j, fromLeft, fromRight] = [0, 0, left[0]!.nodes, right[0]!.nodes]
  while (i < left.length && j < right.length) {
    const count = Math.min(fromLeft, fromRight)
    groups.push({ nodes: count, tasks: left[i]!.tasks, gpus: right[j]!.tasks })
    fromLeft -= count
    fromRight -= count
    if (fromLeft === 0) fromLeft = left[++i]?.nodes ?? 0
    if (fromRight === 0) fromRight = right[++j]?.nodes ?? 0
  }
  return groups
}

/** Merges adjacent chunks that request the same resources per node. */
export function joinChunks(chunks: readonly ChunkOption[]): ChunkOption[] {
  const joined: ChunkOption[] = []
  for (const chunk of chunks) {
    const last = joined.at(-1)
    if (last && sameEach(last, chunk)) {
      joined[joined.length - 1] = { ...last, nodes: last.nodes + chunk.nodes }
    } else {
      joined.push(chunk)
    }
  }
  return joined
}

function sameEach(left: ChunkOption, right: ChunkOption): boolean {
  return (
    left.cores === right.cores && left.memoryMib === right.memoryMib && left.gpus === right.gpus
  )
}

/** Describes the job limit that the layout exceeds. Returns undefined if it is valid. */
export function layoutError(chunks: readonly ChunkOption[]): string | undefined {
  if (chunks.length > chunksMax) return `at most ${chunksMax} node types are allowed`
  const sums = sumsOf(chunks)
  if (sums.nodes > nodesMax) return `at most ${nodesMax} nodes are allowed`
  if (sums.cores > coresMax)
    return `at most ${coresMax} cores are allowed, but ${sums.cores} are requested`
  if (sums.memoryMib > memoryMibMax) return 'the requested memory exceeds the limit'
  if (chunks.some((chunk) => chunk.gpus > gpusPerNodeMax)) {
    return `at most ${gpusPerNodeMax} GPUs per node are allowed`
  }
  return undefined
}

export function sumsOf(chunks: readonly ChunkOption[]): ChunkOption {
  let sums = { nodes: 0, cores: 0, memoryMib: 0, gpus: 0 }
  for (const { nodes, cores, memoryMib, gpus } of chunks) {
    sums = {
      nodes: sums.nodes + nodes,
      cores: sums.cores + nodes * cores,
      memoryMib: sums.memoryMib + nodes * memoryMib,
      gpus: sums.gpus + nodes * gpus,
    }
  }
  return sums
}

/** Converts chunks to job options: plain task resources for a single node, otherwise chunks. */
export function layoutOptions(chunks: readonly ChunkOption[]): JobOptions {
  const joined = joinChunks(chunks)
  const [only] = joined
  if (joined.length === 1 && only!.nodes === 1) {
    return {
      cores: only!.cores,
      ...(only!.memoryMib > 0 && { memoryMib: only!.memoryMib }),
      ...(only!.gpus > 0 && { gpus: only!.gpus }),
    }
  }
  return { chunks: joined }
}
