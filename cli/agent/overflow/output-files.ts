// [FORWARD-12] Names the output files of a forwarded job. Slurm has opened them for the proxy, and has
// expanded `%N` to the proxy machine, on which the job does not run.

import { lstatSync, rmSync } from 'node:fs'
import { relative } from 'node:path'
import { literalPattern } from '../../../protocol/rules/jobs/output-paths.ts'
import type { StreamName } from '../../results/write-streams.ts'
import { attempt, resolveLinks } from '../../submit/local-paths.ts'
import { arrayOutputsVariable } from '../../submit/share/array-outputs.ts'
import { outputFiles, type Start } from './forecast.ts'
import { readLaunch, type Launch, type Proxy } from './spool.ts'

/** No path contains it. */
const siteMark = '\0'
/** These stand for a job's numbers in a name, so they must be valid numbers. */
const marks = { JobID: '987654301', ArrayJobID: '987654302', ArrayTaskID: '987654303' }
const nodeMark = '987654304'
const streams = ['stdout', 'stderr'] as const

export function outputPattern(job: Start['job'], launch: Launch, stream: StreamName): string {
  const path = namesNode(job, stream)
    ? outputFiles(job.fields, siteMark)[stream]
    : launch.files[stream]
  const { directory } = launch
  const shown = path.startsWith(`${directory}/`) ? relative(directory, path) : path
  return literalPattern(shown).replaceAll(siteMark, '%N')
}

export function namesNode({ fields }: Start['job'], stream: StreamName): boolean {
  return outputFiles(fields, siteMark)[stream].includes(siteMark)
}

/** Returns the path with marks in place of the job's numbers and of the node. */
function markedPath({ fields }: Start['job'], stream: StreamName): string {
  const own = fields.ArrayTaskID === '' ? { ArrayJobID: marks.JobID, ArrayTaskID: '' } : {}
  return outputFiles({ ...fields, ...marks, ...own }, nodeMark)[stream]
}

/** Returns whether no other job has a file of this name. */
function namesJob(job: Start['job'], stream: StreamName): boolean {
  return markedPath(job, stream).includes(marks.JobID) || namesTask(job, stream)
}

function namesTask(job: Start['job'], stream: StreamName): boolean {
  return [marks.ArrayJobID, marks.ArrayTaskID].every((one) => markedPath(job, stream).includes(one))
}

/**
 * [FORWARD-13] Returns the variable that describes the output files of all tasks of the job's array.
 * A job ID does not show the array, because Slurm assigns it when the task is about to start.
 */
export function arrayOutputs(job: Start['job']): Record<string, string> {
  const { ArrayJobID } = job.fields
  const sources = streams
    .filter((stream) => namesTask(job, stream))
    .map((stream) =>
      resolveLinks(markedPath(job, stream))
        .real.replaceAll(
          /[^\w/-]/g,
          (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`,
        )
        .replaceAll(marks.JobID, '\\d+')
        .replaceAll(marks.ArrayJobID, `0*${ArrayJobID}`)
        .replaceAll(marks.ArrayTaskID, '\\d+')
        .replaceAll(nodeMark, '[^/]+'),
    )
  if (sources.length === 0) return {}
  return { [arrayOutputsVariable]: `^(?:${[...new Set(sources)].join('|')})$` }
}

/**
 * Removes the job's own files that are named after the proxy machine, unless something was written to them.
 * That machine may be a compute node too, where a job that shares a file can have it open.
 */
export function removeUnusedFiles(job: Start['job'], proxy: Proxy): void {
  for (const stream of streams) {
    if (!namesNode(job, stream) || !namesJob(job, stream)) continue
    // An empty file that remains does no harm.
    attempt(() => {
      const path = readLaunch(proxy).files[stream]
      const status = lstatSync(path)
      if (status.isFile() && status.size === 0) rmSync(path)
    })
  }
}
