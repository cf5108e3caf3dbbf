// Verifies that an image has the programs that start a job's script, so that the job fails before
// it is charged. Symbolic links are resolved inside the image, and no program is run.

import { lstat, readlink } from 'node:fs/promises'
import { join } from 'node:path'
import type { TaskImage } from '../scheduler/driver.ts'
import { defaultImagePath, prefacePrograms } from '../scheduler/processes/image-entry.ts'
import { workingDirectoryOf } from '../scheduler/processes/image-mounts.ts'
import { lastLine } from './unpack-sandbox.ts'

export interface ImageJob {
  readonly script: string
  /** A preface sets the variables of the script's scheduler. */
  readonly hasPreface: boolean
  readonly seenAt?: string | undefined
}

/** The kernel's limit. */
const linksMax = 40

/** Returns an error message if a required program is missing. */
export async function missingInImage(
  { root, environment }: Pick<TaskImage, 'root' | 'environment'>,
  job: ImageJob,
): Promise<string | undefined> {
  const [, interpreter] = /^#![ \t]*(\/\S+)/.exec(job.script) ?? []
  const isInput = interpreter?.startsWith(`${workingDirectoryOf(job)}/`)
  if (interpreter !== undefined && !isInput && !(await isProgram(root, interpreter))) {
    return `the image has no ${lastLine(interpreter)}, which the first line of the script requires`
  }
  if (!(await isProgram(root, '/bin/sh'))) {
    return 'the image has no /bin/sh, which is required to start a task'
  }
  const directories = `${environment['PATH'] ?? ''}:${defaultImagePath}`.split(':')
  const missing: string[] = []
  for (const name of job.hasPreface ? prefacePrograms : []) {
    const found = await Promise.all(directories.map((one) => isProgram(root, `${one}/${name}`)))
    if (!found.includes(true)) missing.push(name)
  }
  return missing.length === 0
    ? undefined
    : `the image has no ${missing.join(', ')}; batch scripts and jobs with a working directory ` +
        'require these programs'
}

async function isProgram(root: string, path: string): Promise<boolean> {
  const resolved: string[] = []
  const pending = path.split('/')
  let links = 0
  let isExecutable = false
  for (let name = pending.shift(); name !== undefined; name = pending.shift()) {
    isExecutable = false
    if (name === '..') resolved.pop()
    if (name === '' || name === '.' || name === '..') continue
    const here = join(root, ...resolved, name)
    const found = await lstat(here).catch(() => undefined)
    if (!found) return false
    if (found.isSymbolicLink()) {
      if (++links > linksMax) return false
      const target = await readlink(here)
      if (target.startsWith('/')) resolved.length = 0
      pending.unshift(...target.split('/'))
    } else {
      resolved.push(name)
      isExecutable = found.isFile() && (found.mode & 0o111) !== 0
    }
  }
  return isExecutable
}
