// Validates the paths of a TES task, and maps them to the roots of a job [ROOT-1]. Pure.
//
// Each top-level directory that the task uses is one root, because Cromwell writes beside the
// directories that it declares, and creates hard links between them.

import { dirname, extname, normalize } from 'node:path/posix'
import { abbreviate } from '../../protocol/base/clip.ts'
import { pathErrorOf, pathErrorTexts } from '../../protocol/rules/jobs/manifest.ts'
import {
  ancestorsOf,
  directoriesMax,
  isInside,
  isMountPoint,
  rootsDirectory,
} from '../../protocol/rules/jobs/roots.ts'
import { usageFailure } from '../base/failure.ts'
import type { TesExecutor, TesOutput, TesTask } from './task-document.ts'
import { posixPatterns } from './wildcards.ts'

/** The job's own directory in the image. */
export const taskDirectory = '/gridnode/task'

export interface OutputSelection {
  /** The output's path or, with wildcards, the prefix that is removed from the matches. */
  readonly prefix: string
  readonly patterns?: readonly string[]
  /** The directory in which the executors create the output. */
  readonly directory: string
}

export interface TaskLayout {
  readonly roots: readonly string[]
  /** The directories that exist before the first executor starts. */
  readonly directories: readonly string[]
  /** The paths at which the image's own files are not visible. */
  readonly covered: readonly string[]
  /** The path of each input in the job's tree. */
  readonly inputs: readonly string[]
  readonly outputs: readonly OutputSelection[]
}

const patternBytesMax = 4 * 1024 * 1024

/** @throws a usage failure */
export function taskLayout(task: TesTask): TaskLayout {
  const { executors } = task
  for (const executor of executors) checkExecutor(executor, executors[0]!.image)
  const inputs = (task.inputs ?? []).map(({ path, type }) => ({ path: cleanPath(path), type }))
  let patternBytes = 0
  const outputs = (task.outputs ?? []).map((output) => {
    const selection = selectionOf(output)
    patternBytes += selection.patterns?.join('').length ?? 0
    if (patternBytes > patternBytesMax) throw usageFailure('the outputs have too many wildcards')
    return selection
  })
  const volumes = (task.volumes ?? []).map(cleanPath)
  const streams = executors
    .flatMap(({ stdout, stderr }) => [stdout, stderr])
    .flatMap((path) => (path && !path.startsWith('/dev/') ? cleanPath(path) : []))
  // The steps of Cromwell and Nextflow create the subdirectories of their working directory.
  const parents = new Set(outputs.map(({ directory }) => directory))
  const { outer = [], inner = [] } = Object.groupBy(parents, (path) =>
    ancestorsOf(path).some((one) => one !== '/tmp' && parents.has(one)) ? 'inner' : 'outer',
  )
  const created = [
    ...volumes,
    ...streams.map(dirname),
    ...outer,
    ...executors.flatMap(({ workdir }) => (workdir ? cleanPath(workdir) : [])).filter(isWritable),
  ]
  const used = [
    ...created,
    ...inputs.map(({ path, type }) => (type === 'DIRECTORY' ? path : dirname(path))),
  ]
  for (const path of used.filter((one) => !isWritable(one))) {
    throw usageFailure(
      `a task cannot have files in ${path}, which is read-only; use a directory such as /data`,
    )
  }
  const roots = [...new Set(used.map(topOf))].filter((path) => path !== '/tmp')
  if (roots.length > directoriesMax) {
    throw usageFailure(`the task uses more than ${directoriesMax} top-level directories`)
  }
  const exact = outputs.flatMap(({ prefix, patterns }) => (patterns ? [] : prefix))
  const trees = inputs.flatMap(({ path, type }) => (type === 'DIRECTORY' ? path : []))
  return {
    roots,
    directories: [...new Set(created)],
    covered: [...new Set([...volumes, ...streams, ...exact, ...inner, ...trees])],
    inputs: inputs.map(({ path }) =>
      isInside(path, '/tmp') ? path.slice(1) : rootsDirectory + path,
    ),
    outputs,
  }
}

function checkExecutor({ image, stdin, env = {} }: TesExecutor, firstImage: string): void {
  if (image !== firstImage) {
    throw usageFailure(
      `all executors of a task must have the same image, got ${firstImage} and ${image}`,
    )
  }
  if (stdin) cleanPath(stdin)
  for (const name of Object.keys(env).filter((one) => /^(-|$)|[=\u0000]/.test(one))) {
    throw usageFailure(`env: invalid variable name '${abbreviate(name)}'`)
  }
}

function selectionOf({ path: given, path_prefix: prefix, type }: TesOutput): OutputSelection {
  if (!(prefix === undefined ? /[*?]/ : /[*?[]/).test(given)) {
    const path = cleanPath(given)
    // A command may create its output directory with a plain mkdir, so only the parent exists.
    const isRoot = dirname(path) === '/' && (type ? type === 'DIRECTORY' : extname(path) === '')
    return { prefix: path, directory: isRoot ? path : dirname(path) }
  }
  // A backslash is valid only in a pattern.
  cleanPath(given.replaceAll('\\', '_'))
  const pattern = normalize(given).replace(/\/$/, '')
  const literal = /^(?:\\.|[^*?[{\\])*/.exec(pattern)![0].replaceAll(/\\(.)/g, '$1')
  if (prefix === undefined || !literal.startsWith(normalize(prefix || '/'))) {
    throw usageFailure(
      `output ${given} has wildcards, so it needs a path_prefix that precedes them`,
    )
  }
  const directory = cleanPath(dirname(`${literal}_`))
  return { prefix: normalize(prefix || '/'), patterns: posixPatterns(pattern), directory }
}

function cleanPath(given: string): string {
  const shown = JSON.stringify(abbreviate(given))
  if (!given.startsWith('/')) throw usageFailure(`expected an absolute path, got ${shown}`)
  const path = normalize(given).replace(/(?<=.)\/$/, '')
  const error = path === '/' ? undefined : pathErrorOf(rootsDirectory + path)
  if (error) throw usageFailure(`the path ${shown} ${pathErrorTexts[error]}`)
  return path
}

function topOf(path: string): string {
  return path.split('/', 2).join('/')
}

function isWritable(directory: string): boolean {
  const top = topOf(directory)
  return top === '/tmp' || (isMountPoint(top) && top !== topOf(taskDirectory))
}
