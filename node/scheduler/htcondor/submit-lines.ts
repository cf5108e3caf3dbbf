// Builds the lines of a submit description that the daemon's jobs and users' own jobs share.

import { startsAttribute } from './output.ts'

export interface SlotRequest {
  readonly cores: number
  readonly memoryMebibytes: number
  readonly gpus: number | undefined
  readonly licenses: readonly { readonly name: string; readonly count: number }[] | undefined
}

/** No files are transferred, so only machines that share the file system are matched. */
export const sharedFilesLines = [
  'universe = vanilla',
  'transfer_executable = false',
  'initialdir = /',
  'should_transfer_files = NO',
  'output = /dev/null',
  'error = /dev/null',
  'notification = never',
]

/** The permitted number of starts of a job that may run again. */
export const startsMax = 1_000_000
/** The requirement that keeps a job from starting more often than it may. */
export const mayStart = `NumJobStarts =?= undefined || NumJobStarts < ${startsAttribute}`

export function requestLines(request: SlotRequest): string[] {
  const { cores, memoryMebibytes, gpus = 0, licenses = [] } = request
  const limits = licenses.map(({ name, count }) => `${name}:${count}`)
  return [
    `request_cpus = ${cores}`,
    ...(memoryMebibytes > 0 ? [`request_memory = ${memoryMebibytes}`] : []),
    ...(gpus > 0 ? [`request_gpus = ${gpus}`] : []),
    ...(limits.length > 0 ? [`concurrency_limits = ${limits.join(',')}`] : []),
  ]
}

/** Removes a job that exceeds its time or its memory, or that is idle and may not start again. */
export function removalLine(limitSeconds: number): string {
  return (
    'periodic_remove = ' +
    '(JobStatus == 2' +
    ` && time() - JobCurrentStartDate - CumulativeSuspensionTime > ${limitSeconds})` +
    ` || (JobStatus == 1 && NumJobStarts =!= undefined && NumJobStarts >= ${startsAttribute})` +
    ' || (JobStatus == 5 && (HoldReasonCode =?= 34' +
    ' || (HoldReasonCode =?= 21 && HoldReasonSubCode =?= 102)))'
  )
}

/** Quotes one argument of `arguments` in HTCondor syntax, with macro expansion disabled. */
export function argument(arg: string): string {
  const quoted = arg.replaceAll("'", "''").replaceAll('"', '""').replaceAll('$', '$(DOLLAR)')
  return `'${quoted}'`
}
